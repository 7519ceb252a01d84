// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"context"
	"time"
)

const indexPollEvery, indexWaitDefault = 50 * time.Millisecond, time.Minute

// An Index is the declaration of a secondary index. The command "shoal index" also shows how far its
// build is, and how much memory it takes.
type Index struct {
	Bucket string
	// Fields are in their normal form, which has the mark of an array at the end, as in "items.sku[]".
	Fields []string
}

// DeclareIndex declares a secondary index of one to three fields of a bucket's JSON values, so that
// [Bucket.Scan] and [Registers.Scan] can query them with [Where] and [OrderBy]. A field is a path with
// dots, such as "address.city". One of them may be marked as an array, as in "tags[]".
//
// The index also covers the values that exist already. The nodes build it in the background, and a query
// waits for that. DeclareIndex itself waits only until all members know the index: until the deadline of
// ctx, or for a minute if that has none.
//
// A new index needs all members, and a token for operate or admin. Repeating a declaration needs neither,
// so a program may declare its indexes at each start.
func (c *Client) DeclareIndex(ctx context.Context, bucket string, fields ...string) error {
	r, err := c.indexRequest(ctx, "Client.DeclareIndex", bucket, fields)
	if err == nil {
		_, err = r.repeatUntil(methodDeclareIndex, "declared")
	}
	return r.finish(err)
}

// DropIndex removes the index with exactly these fields, and reports whether it existed. The values stay.
// It needs all members, and a token for operate or admin, and waits as [Client.DeclareIndex] does.
func (c *Client) DropIndex(ctx context.Context, bucket string, fields ...string) (existed bool, _ error) {
	r, err := c.indexRequest(ctx, "Client.DropIndex", bucket, fields)
	if err == nil {
		existed, err = r.repeatUntil(methodDropIndex, "dropped")
	}
	return existed, r.finish(err)
}

// Indexes returns the secondary indexes of a bucket, in the order of their declaration. If bucket is
// empty, it returns those of all buckets that the token may see.
func (c *Client) Indexes(ctx context.Context, bucket string) ([]Index, error) {
	r := c.ownRequest(ctx, "Client.Indexes")
	if r.bucket = bucket; len(bucket) > bucketBytesMax {
		return nil, r.finish(checkSize("the name of the bucket", bucket, bucketBytesMax))
	}
	answer, err := r.do(methodIndexes)
	indexes, err := parse(r, answer, err, func(p *parser, _ *request, answer value) (all []Index) {
		p.each(answer.get("indexes"), func(index value) {
			all = append(all, Index{p.text(index.get("bucket")), p.need(index.get("fields"), kindArray).texts()})
		})
		return all
	})
	return indexes, r.finish(err)
}

func (c *Client) indexRequest(ctx context.Context, call, bucket string, fields []string) (*request, *Error) {
	r := c.ownRequest(ctx, call)
	r.bucket, r.more, r.moreCount = bucket, appendArray(nil, len(fields)), 1
	for _, field := range fields {
		r.more = appendBytes(r.more, field)
	}
	if len(r.more) > queryBytesMax {
		return r, badRequest("the fields have %d bytes, which is more than those of any index", len(r.more))
	}
	return r, checkSize("the name of the bucket", bucket, bucketBytesMax)
}

// repeatUntil repeats a call until this member of its answer is true. changed says that the first answer
// was not, so the node had something to do.
func (first *request) repeatUntil(m *method, done string) (changed bool, _ *Error) {
	_, hasDeadline := first.ctx.Deadline()
	for end := now() + indexWaitDefault; hasDeadline || now() < end; changed = true {
		r := first.anew()
		answer, err := r.do(m)
		r.mayApply = changed || err != nil && r.mayHaveBegun(err)
		isDone, err := parse(r, answer, err, func(p *parser, _ *request, answer value) bool {
			return p.need(answer.get(done), kindBool).bool()
		})
		if isDone || err != nil {
			return changed && isDone, err
		}
		first.preferred = []string{r.node.address} // Another node would begin the same work again.
		if err := first.client.sleep(first.ctx, indexPollEvery); err != nil {
			return false, err.applying(true)
		}
	}
	return false, newError("timeout", "the members have not agreed within a minute; look at `shoal status`, "+
		"and then repeat the call").applying(true)
}

// mayHaveBegun reports whether a node may be working on a call although that has failed.
func (r *request) mayHaveBegun(err *Error) bool {
	return r.node != nil && (r.attempts > 1 || err.own || err.temporary())
}

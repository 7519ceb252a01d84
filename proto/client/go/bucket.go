// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"context"
	"time"
)

const updateRounds = 8

// A Bucket gives access to the plain keys, counters, sets and maps of one bucket. It is safe for any
// number of goroutines.
//
// A key has 1 to 1,024 bytes, which need not be text. No call keeps the slices that you pass to it,
// and those that it returns are yours.
type Bucket struct{ handle }

// Bucket returns the bucket of this name. Buckets need not be created, so this makes no request.
//
// The options are the defaults for all calls to which they apply. They may be the write options,
// [LWW], [NotFoundOK], [Overwrite], [TTL] and [KeyTTL]. If a call names a quorum while the bucket
// has a level, the quorums that the call does not name stay at that level.
func (c *Client) Bucket(name string, opts ...Option) *Bucket {
	return &Bucket{c.newHandle("Client.Bucket", name, opts, forHandles, forHandles)}
}

// A CausalContext says which versions of one key a program has seen; pass it to [Seen]. It is
// opaque, and you may store it or hand it to another program. It has nothing to do with package
// context.
type CausalContext []byte

// Replies says who had answered a read or stored a write when the call returned.
type Replies struct {
	Owners    int
	Fallbacks int // nodes that stand in for owners that are down
	Durable   int // of a write: how many of all these had synced it to disk
	// Unfit is empty unless the client had to use an unfit node. It is then the node's word for the
	// cause, such as "cut_off" or "disk_full".
	Unfit string
}

// An Object is the state of a plain key.
type Object struct {
	// Values is empty if the key was not found. It has several elements, the siblings, if the key
	// was written concurrently.
	Values [][]byte
	// Sizes takes the place of Values with the option [Head].
	Sizes []int
	// Context covers exactly these values.
	Context CausalContext
	Replies Replies
}

// Written is the result of a put or a delete.
type Written struct {
	// Siblings is the number of values that the key has now.
	Siblings int
	// Context is for your next write of the key. It is empty if the key has values that you have
	// not seen; get the key before you write then. If the write was left out for a later one (see
	// [Overwrite]), Context covers no value: a put with it adds a sibling, and a delete with it
	// removes nothing.
	Context CausalContext
	// Values has the key's present values, with the option [ReturnValues].
	Values  [][]byte
	Replies Replies
}

// Get reads a key. A key that does not exist is no error: its Object has no values.
//
// Get does not check the key's type. For example, it shows a counter as one value of decimal digits.
// Use [Bucket.GetTyped] for counters, sets and maps, or to learn the type of a key.
//
// It takes the read options, [LWW], [NotFoundOK], [Head] and [Seen].
func (b *Bucket) Get(ctx context.Context, key string, opts ...Option) (Object, error) {
	r, err := b.keyRequest(ctx, "Bucket.Get", key, opts, forGet|1<<optHead|1<<optContext)
	if err != nil {
		return Object{}, r.finish(err)
	}
	object, err := r.get()
	return object, r.finish(err)
}

// Put stores a value. With [Seen] it replaces the values that you have read, and with [Overwrite]
// those that the key has now. With neither it replaces nothing, so the value becomes a sibling of
// any that exist, unless the last write wins.
//
// A put cannot replace a counter, a set or a map. It fails with [ErrBadRequest] then, and not with
// [ErrWrongType].
//
// It also takes the write options, [LWW], [TTL], [ReturnValues], [RequestID] and [Retry].
func (b *Bucket) Put(ctx context.Context, key string, value []byte, opts ...Option) (Written, error) {
	r, err := b.keyRequest(ctx, "Bucket.Put", key, opts, forPut|ofRepeat|1<<optContext)
	if err == nil {
		err = checkValue(value)
	}
	if err != nil {
		return Written{}, r.finish(err)
	}
	r.value = value
	written, err := r.inTurn(methodPut, (*request).put)
	return written, r.finish(err)
}

// Delete removes the values of a key: with [Seen] those that you have read, and otherwise those that
// it finds. A key that does not exist is no error.
//
// It also takes the write options, [LWW], [ReturnValues], [RequestID] and [Retry].
func (b *Bucket) Delete(ctx context.Context, key string, opts ...Option) (Written, error) {
	r, err := b.keyRequest(ctx, "Bucket.Delete", key, opts, forDelete|ofRepeat|1<<optContext)
	if err != nil {
		return Written{}, r.finish(err)
	}
	written, err := r.inTurn(methodDelete, (*request).delete)
	return written, r.finish(err)
}

// Update replaces the values of a key with what merge makes of them. merge gets no values if the key
// does not exist, and several if it has siblings.
//
// If somebody else has written meanwhile, merge is called again, and sees its own earlier result
// among the values. So merging twice must do no harm, as when it adds an item to a set. To count,
// use [Bucket.Add] or [Registers.Modify] instead. After eight rounds, Update succeeds and leaves the
// siblings to the next reader.
//
// An error of merge ends the update, and [errors.Is] finds it in the result. In the first round,
// nothing has been written, and the error is returned as it is. In a later round, the write of the
// round before stays stored, as a sibling. Any error then matches [ErrMayApply], and that of merge is
// wrapped in an [Error] with the code "merge_failed". So merge cannot enforce a limit, such as the
// size of a cart; [Registers.Modify] can.
//
// If merge returns nil, nil, Update fails with [ErrBadRequest]; an empty value is []byte{}. It also fails so if
// a value expires, and neither [KeepTTL], [TTL] nor the bucket's section says what becomes of that expiry.
//
// Update also takes the write options, [LWW] and [ReturnValues].
func (b *Bucket) Update(ctx context.Context, key string, merge func(values [][]byte) ([]byte, error),
	opts ...Option) (Written, error) {
	first, err := b.keyRequest(ctx, "Bucket.Update", key, opts, forPut&^(1<<optOverwrite)|1<<optKeepTTL)
	if err == nil && merge == nil {
		err = badRequest("the merge function of Update is nil")
	}
	if err != nil {
		return Written{}, first.finish(err)
	}
	first.options.set |= b.defaults.set & (1 << optTTL) // KeepTTL has displaced it, but a missing key needs it.
	written, failure := first.update(merge)
	return written, first.report(failure)
}

func (first *request) update(merge func([][]byte) ([]byte, error)) (Written, error) {
	c, ctx := first.client, first.ctx
	var written Written
	var err *Error
	wait := untimed // Each round has a timeout of its own, so only the context can end the wait.
	if deadline, ok := ctx.Deadline(); ok {
		wait = term{now(), now() + time.Until(deadline)}
	}
	turn := c.join(lineName{toUpdate, first.bucket, first.key}, wait)
	defer func() { turn.leave(err == nil) }()
	if err = turn.await(ctx, never, turnStall); err != nil {
		return Written{}, first.outcome(err)
	}
	for round := 0; round == 0 || round < updateRounds && written.Siblings > 1; round++ {
		var seen Object
		var told lifetimes
		if err = c.sleep(ctx, c.randomUpTo(2*time.Millisecond*(1<<round-1))); err == nil {
			seen, told, err = first.anew().getForUpdate()
		}
		if err != nil {
			return Written{}, err.inRound(round)
		}
		value, refusal := merge(seen.Values)
		if refusal != nil && round == 0 {
			return Written{}, refusal
		} else if refusal != nil {
			return Written{}, (&Error{Code: "merge_failed", Message: refusal.Error(), cause: refusal}).inRound(round)
		}
		write := first.anew()
		if err = checkResult("Update", value); err == nil {
			err = write.options.chooseExpiryOfUpdate(len(seen.Values) > 0, told)
		}
		if err == nil {
			write.value = value
			write.options.putContext(seen.Context)
			write.options.set &^= 1<<optR | 1<<optPR
			written, err = write.write(methodPut)
		}
		if err != nil {
			return Written{}, err.inRound(round)
		}
	}
	return written, nil
}

func (r *request) getForUpdate() (seen Object, told lifetimes, _ *Error) {
	r.options.set &= forGet
	r.options.put(optHead, 0)
	answer, err := r.do(methodGet)
	told, err = parse(r, answer, err, func(p *parser, r *request, answer value) lifetimes {
		seen = p.object(r, answer)
		return p.lifetimes(answer)
	})
	return seen, told, err
}

// anew returns a copy of a request that has not been sent, with a timeout of its own.
func (r *request) anew() *request {
	copied := *r
	copied.start()
	return &copied
}

func (r *request) get() (Object, *Error) {
	answer, err := r.do(methodGet)
	return parse(r, answer, err, (*parser).object)
}

func (r *request) write(m *method) (Written, *Error) {
	answer, err := r.do(m)
	return parse(r, answer, err, (*parser).written)
}

// beforeWrite returns the request that reads what this write will replace. All attempts of the write
// then have one context, so that a late one removes nothing newer.
func (r *request) beforeWrite(notFoundOK int64) *request {
	read := *r
	read.options.set &= forRead | 1<<optLWW
	read.options.put(optHead, 1)
	read.options.put(optNotFoundOK, notFoundOK)
	read.halved, read.more, read.moreCount = true, nil, 0
	return &read
}

// skipRead removes the options of a read from a write that makes none. Those that the call itself has
// given stay, so that the node refuses them.
func (r *request) skipRead() { r.options.set &^= (1<<optR | 1<<optPR) &^ r.given }

func (r *request) hasRead() { r.options.set &^= 1<<optR | 1<<optPR | 1<<optOverwrite }

func (r *request) delete() (Written, *Error) {
	if r.options.coversNothing() { // There is nothing to remove. A read tells what the key has.
		read := r.beforeWrite(1)
		if read.halved = false; r.options.on(optReturnBody) {
			read.options.remove(optHead)
		}
		seen, err := read.get()
		return Written{Siblings: len(seen.Sizes) + len(seen.Values), Values: seen.Values, Replies: seen.Replies}, err
	}
	if r.options.has(optContext) {
		r.skipRead()
		return r.write(methodDelete)
	}
	_, settings, err := r.settings()
	if err == nil && !settings.lww {
		var seen Object
		if seen, err = r.beforeWrite(0).get(); err == nil && len(seen.Context) == 0 && len(seen.Sizes) == 0 {
			return Written{Replies: seen.Replies}, nil
		}
		r.hasRead()
		r.options.putContext(seen.Context)
	}
	if err != nil {
		return Written{}, r.outcome(err)
	}
	return r.write(methodDelete)
}

func (r *request) replies(counts value) Replies {
	replies := Replies{Unfit: r.unfit}
	counts.pairs(func(name []byte, count value) {
		switch string(name) {
		case "owners":
			replies.Owners = int(count.int())
		case "fallbacks":
			replies.Fallbacks = int(count.int())
		case "durable":
			replies.Durable = int(count.int())
		}
	})
	return replies
}

func (p *parser) object(r *request, answer value) Object {
	object := Object{Context: answer.get("context").bytes(), Replies: r.replies(answer.get("answers"))}
	if r.options.on(optHead) {
		p.each(answer.get("sizes"), func(size value) { object.Sizes = append(object.Sizes, int(p.int(size))) })
	} else {
		object.Values = p.values(answer.get("values"))
	}
	return object
}

func (p *parser) written(r *request, answer value) Written {
	var siblings, context, acks, timestamp value
	answer.pairs(func(name []byte, v value) { // A get for each would pass through the answer four times.
		switch string(name) {
		case "siblings":
			siblings = v
		case "context":
			context = v
		case "acks":
			acks = v
		case "timestamp_us":
			timestamp = v
		}
	})
	written := Written{Siblings: int(p.int(siblings)), Context: context.bytes(), Replies: r.replies(acks)}
	if r.options.on(optReturnBody) {
		written.Values = p.values(answer.get("values"))
	}
	if stamp := timestamp.int(); stamp > 0 && stamp <= 1<<53 {
		r.client.mu.Lock()
		// A node returns a timestamp below after_us if after_us came from a clock that was far ahead.
		if known := &r.client.time.lastWriteWinsMin; stamp > *known || *known == r.afterUS {
			*known = stamp
		}
		r.client.mu.Unlock()
	}
	return written
}

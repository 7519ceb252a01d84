// SPDX-License-Identifier: Apache-2.0

package shoal

import "context"

var methodGroup = &method{name: "group", keyless: true, needsAll: true}

// DeclareGroups keeps the keys of a bucket that are equal up to the separator on the same nodes. With "/",
// for example, a scan or a follower with Prefix("ann/") then asks only the owners of that group. The
// separator is a single byte. Registers have no groups.
//
// The declaration cannot be undone. It needs an empty bucket, all members, and a token for operate or admin.
// If the cluster refuses it, the error has the code "refused", and its message names the cause. Repeating a
// declaration needs none of these, so a program may declare its groups at each start.
//
// DeclareGroups waits until the groups are in effect: until the deadline of ctx, or for a minute if that has
// none.
func (c *Client) DeclareGroups(ctx context.Context, bucket, separator string) error {
	r := c.ownRequest(ctx, "Client.DeclareGroups")
	r.bucket, r.more, r.moreCount = bucket, appendBytes(nil, separator), 1
	err := checkSize("the name of the bucket", bucket, bucketBytesMax)
	if err == nil && len(separator) != 1 {
		err = badRequest(`the separator has %d bytes; it must be a single one, such as "/"`, len(separator))
	}
	if err == nil {
		_, err = r.repeatUntil(methodGroup, "grouped")
	}
	// This refusal comes when the members have given the declaration up. After any other, it may go on.
	if err != nil && err.detail("reason") == "not_empty" {
		err = err.applying(false)
	}
	return r.finish(err)
}

// SPDX-License-Identifier: Apache-2.0

package shoal

// This file has the calls that read or change several registers at one moment.

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// Commit applies all ops at one moment, or none of them. Each op is for another register, of any bucket.
// The nodes set the limits, which are 100 ops and 4 MiB; beyond them, Commit fails with
// [ErrTooLarge]. Without ops, it succeeds and makes no request.
//
// If a condition or a bound does not hold, Commit fails with [ErrConflict], and [ConflictIndex] tells the
// first such op. So if one op shows whether the work was done before, put it first. Waiting for other
// transactions never causes a conflict, but can end in [ErrTimeout].
//
// A commit takes effect at most once, however often the client repeats it. After an error that matches
// [ErrMayApply], either all ops are applied or none. Commit takes [Timeout], [RequestID] and [Retry]. To
// repeat it yourself, send the same ops with the same RequestID, which here implies Retry.
//
// Until every member has run Shoal 0.15 or later, transactions fail with [ErrUnavailable].
func (c *Client) Commit(ctx context.Context, ops []Op, opts ...Option) error {
	whole, err := c.transaction(ctx, "Client.Commit", opts, forAll|ofRepeat)
	if err == nil {
		_, err = c.placesOf(ops, "op")
	}
	if err == nil && len(ops) > 0 {
		// Without Retry, an op can conflict with the effect of the first attempt.
		whole.mayApply = whole.options.has(optRequestID)
		err = whole.commit(ops)
		if index := err.itemIndex(len(ops)); index >= 0 {
			err = err.ofItem("op", index)
		}
	}
	return whole.finish(err)
}

// Snapshot reads different registers at one moment. It returns what [Registers.Get] would for each name, in
// the same order. The nodes set the limits, which are 100 names and 16 MiB of values.
// Snapshot takes [Timeout].
func (c *Client) Snapshot(ctx context.Context, names []Name, opts ...Option) ([]Register, error) {
	whole, err := c.transaction(ctx, "Client.Snapshot", opts, forAll)
	var reads []Op
	var seen []Register
	if err == nil {
		reads, err = c.readsOf(names)
	}
	if err == nil {
		seen, err = whole.snapshot(reads)
	}
	return seen, whole.finish(err)
}

// Transact takes a snapshot of the named registers, and commits the ops that plan makes of it. If one of
// those registers has changed meanwhile, it pauses at random for up to half a second, and begins again. So
// plan may run several times, and should have no other effects. Transact takes [Timeout], which covers all
// rounds.
//
// Transact gives each named register its condition, so an op for one of them may have none. Ops for other
// registers may have conditions. If one of those fails, or a bound does, Transact fails as [Client.Commit]
// does, and [ConflictIndex] refers to the ops that plan has returned. But the named registers are tested first,
// so a failed bound of one of them is reported even if an earlier op would fail too.
//
// Transact also takes [TTL] and [KeepTTL], but only for the named registers whose [OpPut] has neither. If such
// a register expires, and neither Transact nor the op's Registers name an expiry, Transact fails with
// [ErrBadRequest]. So does a write that plan itself makes to a named register, in its own goroutine.
//
// If plan returns no ops, Transact succeeds and changes nothing. An error of plan ends the call, and is
// returned as it is; no round has written anything then. plan never runs again after a commit that may
// have been applied.
func (c *Client) Transact(ctx context.Context, names []Name, plan func([]Register) ([]Op, error),
	opts ...Option) error {
	whole, err := c.transaction(ctx, "Client.Transact", opts, forAll|ofExpiry)
	var reads []Op
	if err == nil && plan == nil {
		err = badRequest("the plan of Transact is nil")
	}
	if err == nil {
		reads, err = c.readsOf(names)
	}
	if err != nil {
		return whole.finish(err)
	}
	return whole.report(whole.transact(reads, plan))
}

// ConflictIndex returns the place of the op that has made a commit fail with [ErrConflict], counted from 0.
// For nil and for all other errors, it returns -1. The version of that op's register is in [Error].Details.
func ConflictIndex(err error) int {
	if e := new(Error); errors.As(err, &e) && e.Code == "conflict" {
		if index, ok := e.Details["index"].(int64); ok {
			return int(index)
		}
	}
	return -1
}

// transaction begins a request that has the call's time and options. Only copies of it are sent.
func (c *Client) transaction(ctx context.Context, call string, opts []Option,
	allowed optionSet) (*request, *Error) {
	return (&handle{client: c, defaults: c.defaults}).request(ctx, call, opts, allowed)
}

// placesOf checks the ops, and returns the index of each register among them. noun is for messages.
func (c *Client) placesOf(ops []Op, noun string) (map[keyName]int, *Error) {
	places := make(map[keyName]int, len(ops))
	for i := range ops {
		if err := ops[i].check(c); err != nil {
			return nil, err.ofItem(noun, i)
		}
		if earlier, twice := places[ops[i].register()]; twice {
			return nil, badRequest("it is for the same register as %s %d", noun, earlier).ofItem(noun, i)
		}
		places[ops[i].register()] = i
	}
	return places, nil
}

// readsOf returns an op without fields for each name.
func (c *Client) readsOf(names []Name) ([]Op, *Error) {
	reads := make([]Op, len(names))
	for i, name := range names {
		reads[i].name = name
	}
	_, err := c.placesOf(reads, "name")
	return reads, err
}

func appendItems(items []Op) []byte {
	b := appendArray(nil, len(items))
	for i := range items {
		b = items[i].appendTo(b)
	}
	return b
}

// withItems returns a copy of the request that has these items. It is addressed to their home, because that
// register decides the transaction.
func (whole *request) withItems(items []Op) *request {
	r := *whole
	r.options.set &^= ofExpiry // Those of Transact are for its ops.
	if marked := withMark(items); marked != nil {
		// An id of the caller may have been used before, at any node, so the ops alone decide then.
		if !r.options.has(optRequestID) {
			r.unmarked = items
		}
		items = marked
	}
	home := homeOf(items)
	r.more, r.hot, r.bucket, r.key = appendItems(items), home.hot, home.register().bucket, home.name.key
	return &r
}

func (whole *request) commit(ops []Op) *Error {
	r := whole.withItems(ops)
	err := r.client.functions.refuseOwnWrite(func(own keyName) bool {
		for i := range ops {
			if ops[i].writes && ops[i].register() == own {
				return true
			}
		}
		return false
	})
	if err == nil {
		_, err = r.doRegisterWrite(methodRegCommit)
	}
	return r.outcome(err)
}

func (whole *request) snapshot(reads []Op) ([]Register, *Error) {
	if len(reads) == 0 {
		return nil, nil
	}
	r := whole.withItems(reads)
	answer, err := r.do(methodRegSnapshot)
	return parse(r, answer, err, func(p *parser, r *request, answer value) (seen []Register) {
		results := answer.get("results")
		p.failed = results.len() != len(reads)
		p.each(results, func(result value) {
			register := p.register(r, result.detached())
			register.Key = reads[len(seen)].name.key
			seen = append(seen, register)
		})
		return seen
	})
}

func (whole *request) transact(reads []Op, plan func([]Register) ([]Op, error)) error {
	c, names := whole.client, make([]keyName, len(reads))
	for i := range reads {
		names[i] = reads[i].register()
	}
	for {
		begun := now()
		seen, err := whole.snapshot(reads)
		if err != nil {
			return err
		}
		var ops []Op
		var refusal error
		copied := append([]Register(nil), seen...) // plan may sort or change it.
		c.functions.run(names, func() { ops, refusal = plan(copied) })
		if refusal != nil || len(ops) == 0 {
			return refusal
		}
		if outdated, err := whole.commitIfUnchanged(ops, reads, seen); !outdated {
			return err.orNil()
		}
		if left := whole.lastRound() - now(); left > 0 {
			err = c.sleep(whole.ctx, c.pauseAfter(now()-begun, left))
		} else {
			err = &Error{Code: "timeout", own: true,
				Message: "others changed the registers until the time was over, or a goroutine of the plan did"}
		}
		if err != nil {
			return whole.outcomeOfRounds(err)
		}
	}
}

// pauseAfter returns the pause after a conflict. It follows the length of the lost round, which grows with the
// number of contenders. It shrinks towards the deadline, so that a call which keeps losing tries more often.
func (c *Client) pauseAfter(round, left time.Duration) time.Duration {
	const rounds, longest = 8, 500 * time.Millisecond
	return c.randomUpTo(least(least(rounds*round, longest), left/4))
}

// commitIfUnchanged reports the snapshot as outdated if one of its registers has another version by now.
// These registers come first, so that a conflict of any other op proves them unchanged.
func (whole *request) commitIfUnchanged(ops, reads []Op, seen []Register) (outdated bool, _ *Error) {
	places, err := whole.client.placesOf(ops, "op")
	if err != nil {
		return false, err
	}
	var sent []Op
	var origins []int // of each sent op: its index in ops, or -1 if it only checks a version
	for i, op := range reads {
		origin := -1
		if at, planned := places[op.register()]; planned {
			if op, origin = ops[at], at; op.given&ofConditions != 0 {
				return false, badRequest("Transact has read its register and gives it a condition, so it may "+
					"have none").ofItem("op", at)
			}
			if op, err = op.withExpiry(whole.options, seen[i]); err != nil {
				return false, err.ofItem("op", at)
			}
			delete(places, op.register())
		}
		sent, origins = append(sent, op.ifVersion(seen[i].Version)), append(origins, origin)
	}
	for i := range ops {
		if _, unread := places[ops[i].register()]; unread {
			sent, origins = append(sent, ops[i]), append(origins, i)
		}
	}
	err = whole.commit(sent)
	at := err.itemIndex(len(sent))
	switch {
	case at < 0:
		return false, err
	case err.Code == "conflict" && at < len(seen) &&
		(origins[at] < 0 || err.Details["version"] != int64(seen[at].Version)): // Else a bound has failed.
		return true, nil
	case origins[at] < 0:
		return false, err.ofItem("name", at)
	}
	return false, err.ofItem("op", origins[at])
}

// itemIndex returns which of so many items has caused the error, or -1. The error may be nil.
func (e *Error) itemIndex(count int) int {
	if e != nil {
		if index, ok := e.Details["index"].(int64); ok && index >= 0 && index < int64(count) {
			return int(index)
		}
	}
	return -1
}

// ofItem returns a copy of the error that names the caller's op or name with this index. That replaces the
// node's index, because Transact sends the ops in another order.
func (e *Error) ofItem(noun string, index int) *Error {
	copied := *e
	reason := strings.TrimPrefix(e.Message, fmt.Sprintf("item %v: ", e.Details["index"]))
	copied.Message, copied.Details = fmt.Sprintf("%s %d: %s", noun, index, reason), map[string]any{}
	for name, detail := range e.Details {
		copied.Details[name] = detail
	}
	copied.Details["index"] = int64(index)
	return &copied
}

// transactionLimits are those that a node has told in its answer to hello.
type transactionLimits struct{ items, bytes int }

// checkTransaction keeps a transaction from a node that cannot take it. Beyond its limits, a node may close the
// connection without an answer, which would leave the outcome of a commit open.
func (k *conn) checkTransaction(items value, hot bool) (err *Error) {
	switch limits := k.transactionLimits; {
	case limits.items > 0 && items.len() > limits.items:
		err = newError("too_large", "the transaction has %d registers, but the limit is %d", items.len(), limits.items)
	case limits.bytes > 0 && len(items) > limits.bytes:
		err = newError("too_large", "the transaction has %d bytes, but the limit is %d", len(items), limits.bytes)
	case hot && !k.hotItems:
		err = newError("refused", "%s is too old for a commit with a hot op: upgrade all nodes to Shoal 1.0 or later",
			k.node.label)
		err.Details = map[string]any{"reason": "lacks_feature"}
	default:
		return nil
	}
	err.own = true
	return err
}

// SPDX-License-Identifier: Apache-2.0

package shoal

// This file asks for one page of changes after another, and turns them into batches. Any error ends the
// iterator, so no later batch can have a cursor that has moved past lost changes.

import (
	"bytes"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"
)

const (
	followCursorBytesMax = 4 << 20
	cursorOfNow          = "now"
	progressEvery        = time.Second // After so long, even a page without changes gives the program a cursor.
	slowBatch            = time.Second
	silentOutageMax      = 5 * time.Second
)

var methodFollow = &method{name: "follow", paged: true}

// A follower's field first carries the cursor that is sent to the nodes.
type follower[T change] struct {
	first     *request
	read      func(*parser, *request, value) T
	readAgain func(*request, []doubt) ([]T, error)
	known     func() ([]string, error)
	fromNow   bool
	doubts    doubts
	pace      pace
	outage    outage

	givenAt           moment // when the program got its last batch
	givenKeys         int    // the changes in that batch, if more were waiting
	hasPage, caughtUp bool
	owesBatch         bool // After an outage, a batch tells the program that it has caught up again.
}

// A followedPage is an answer to the method follow.
type followedPage[T change] struct {
	changes                     []T
	partitions                  []int64 // one for each change
	reset                       map[int64]bool
	resetCause                  string
	cursor                      []byte
	resetAll, caughtUp, fromNow bool
}

func follow[T change](first *request, err *Error, given []Option, read func(*parser, *request, value) T,
	readAgain func(*request, []doubt) ([]T, error)) *Iterator[ChangeBatch[T]] {
	f := &follower[T]{first: first, read: read, readAgain: readAgain, givenAt: now()}
	if err == nil {
		err = f.takeOptions(given)
	}
	return iterate(first, err, func() ([]ChangeBatch[T], bool, *Error) {
		f.pace.took(f.givenKeys, now()-f.givenAt)
		for {
			if batch, isNews, err := f.takePage(); err != nil {
				return nil, false, err
			} else if isNews {
				if f.givenAt, f.givenKeys = now(), len(batch.Changes); batch.CaughtUp {
					f.givenKeys = 0
				}
				return []ChangeBatch[T]{batch}, true, nil
			}
		}
	})
}

// takeOptions replaces the options that only the client knows by those of the protocol.
func (f *follower[T]) takeOptions(given []Option) (err *Error) {
	o, size := &f.first.options, int64(pageKeysMax)
	var saved []byte
	for i := range given {
		if given[i].id == optResume {
			saved, f.known = given[i].bytes, given[i].function.(func() ([]string, error))
		}
	}
	if o.has(optPageSize) {
		size = o.numbers[optPageSize]
	}
	switch f.fromNow = o.has(optFromNow); {
	case size < 1 || size > pageKeysMax:
		return badRequest("PageSize takes a number from 1 to %d, not %d", pageKeysMax, size)
	case o.has(optResume) && f.known == nil && !f.fromNow:
		return badRequest("Resume needs a function that returns the keys which you have; without it, a key " +
			"that was deleted long ago could stay in your copy. If the cursor was made with FromNow, give " +
			"that option again instead")
	case f.known != nil && f.fromNow:
		return badRequest("with FromNow, the function of Resume must be nil, because a reset then brings no keys")
	case len(saved) > followCursorBytesMax:
		return badCursor("the cursor has %d bytes, which is more than any cursor", len(saved))
	}
	f.pace, f.doubts = pace{limit: int(size), most: int(size), tooSlow: never}, newDoubts(f.known != nil)
	if o.cursor, err = f.doubts.unwrap(append([]byte(nil), saved...)); f.fromNow && len(o.cursor) == 0 {
		o.cursor = []byte(cursorOfNow)
	}
	if !o.has(optKeysOnly) {
		o.put(optReturnBody, 1)
	}
	o.set = o.set&^(1<<optResume|1<<optFromNow|1<<optKeysOnly|1<<optPageSize) | 1<<optCursor
	return err
}

func badCursor(format string, arguments ...any) *Error {
	err := badRequest(format, arguments...)
	err.Details = map[string]any{"reason": "bad_cursor"}
	return err
}

// takePage asks for one page. isNews says whether the program should get its batch.
func (f *follower[T]) takePage() (batch ChangeBatch[T], isNews bool, err *Error) {
	var page followedPage[T]
	if err = f.outlast(func() (err *Error) { page, err = f.ask(); return err }); err == nil {
		err = f.notePage(&page)
	}
	if err != nil {
		return batch, false, err
	}
	d, o := &f.doubts, &f.first.options
	batch.Changes, batch.Reset = page.changes, d.inReset || len(page.reset) > 0
	settles := page.caughtUp && d.remain()
	if settles {
		news, err := f.settle(page.changes)
		if batch.Changes = append(batch.Changes, news...); err != nil {
			return batch, false, err
		}
	}
	if batch.CaughtUp = page.caughtUp && !d.remain(); batch.CaughtUp {
		d.endReset()
		isNews, f.owesBatch = !f.caughtUp || f.owesBatch || !bytes.Equal(o.cursor, page.cursor), false
	} else {
		isNews = f.fromNow && batch.Reset || now() >= f.givenAt+progressEvery
	}
	f.caughtUp, o.cursor, batch.Cursor = batch.CaughtUp, page.cursor, d.wrap(page.cursor)
	return batch, isNews || settles || len(batch.Changes) > 0, nil
}

func (f *follower[T]) ask() (followedPage[T], *Error) {
	r := f.first.anew()
	r.options.put(optLimit, int64(f.pace.limit))
	r.following, r.waitUntil = f.hasPage, r.submitted
	if f.caughtUp && !f.outage.cutOff { // The end of an outage should show at once.
		r.waitUntil += waitMax
	}
	// The timeout begins after the wait. The context ends both by itself.
	r.deadline, r.byContext = r.waitUntil+r.timeout(), false
	answer, err := r.do(methodFollow)
	return parse(r, answer, err, func(p *parser, r *request, answer value) followedPage[T] {
		page := followedPage[T]{reset: map[int64]bool{}, resetCause: answer.get("reset_cause").text(),
			cursor: p.bytes(answer.get("cursor").detached()), fromNow: answer.get("from_now").bool(),
			resetAll: p.need(answer.get("reset_all"), kindBool).bool(),
			caughtUp: p.need(answer.get("caught_up"), kindBool).bool()}
		p.each(answer.get("reset"), func(partition value) { page.reset[p.int(partition)] = true })
		p.each(answer.get("entries"), func(entry value) {
			page.changes = append(page.changes, f.read(p, r, entry.detached()))
			page.partitions = append(page.partitions, p.int(entry.get("partition")))
		})
		return page
	})
}

// notePage logs the cause of a reset, and updates the doubts.
func (f *follower[T]) notePage(page *followedPage[T]) (err *Error) {
	switch c := f.first.client; {
	case page.fromNow && !f.fromNow:
		return badCursor("the cursor was made with FromNow; give that option again, or begin anew with an empty cursor")
	case f.fromNow && !page.fromNow:
		return badCursor("the cursor was made without FromNow; leave that option out, or begin anew with an empty cursor")
	case page.resetCause == "purge":
		f.pace.wasOvertaken()
		c.logf("%s gets a reset, because a deleted or expired key was purged before it had seen that; "+
			"the bucket setting keep_deletes prevents this", f.name())
	case page.resetCause != "" && page.resetCause != "start":
		c.logf("%s gets a reset, with the cause %s", f.name(), page.resetCause)
	}
	if f.hasPage = true; f.fromNow {
		return nil
	}
	if len(page.reset) > 0 {
		var known []string
		if page.resetAll {
			known, err = f.knownKeys()
		}
		f.doubts.reset(page.reset, page.resetAll, known)
	}
	for i, each := range page.changes {
		f.doubts.note(each, page.partitions[i])
	}
	return err
}

func (f *follower[T]) name() string { return fmt.Sprintf("the follower of %q", f.first.bucket) }

func (f *follower[T]) knownKeys() (keys []string, _ *Error) {
	if f.known == nil {
		return nil, nil
	}
	all, err := f.known()
	if err != nil {
		return nil, &Error{Code: "known_failed", Message: err.Error(), cause: err}
	}
	for _, key := range all {
		if err := checkSize("a known key", key, keyBytesMax); err != nil {
			return nil, err
		} else if strings.HasPrefix(key, f.first.options.prefix) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// settle returns the news of some doubtful keys, to be added to a page's changes. Each batch thus moves both
// the nodes' cursor and the doubts on, even if the program takes only one batch in each run.
func (f *follower[T]) settle(ofPage []T) (news []T, err *Error) {
	if f.doubts.unlistedFrom != "" {
		known, err := f.knownKeys()
		if err != nil {
			return nil, err
		}
		f.doubts.addUnlisted(known)
		for _, each := range ofPage { // The program has not seen these yet, so known may name them.
			key, _ := each.subject()
			delete(f.doubts.keys, key)
		}
	}
	doubtful := f.doubts.takeLowest(f.pace.limit)
	if len(doubtful) == 0 {
		return nil, nil
	}
	err = f.outlast(func() (first *Error) {
		var failure error
		news, failure = f.readAgain(f.first, doubtful)
		errors.As(failure, &first)
		return first
	})
	for _, each := range news {
		f.doubts.note(each, anyPartition)
	}
	return news, err
}

// outlast repeats an attempt until it succeeds, or until waiting cannot help.
func (f *follower[T]) outlast(attempt func() *Error) *Error {
	r, c := f.first, f.first.client
	var last *Error
	showAt, isShown := never, false
	for round := 0; ; round++ {
		err := attempt()
		switch {
		case err == nil:
			if f.outage.report(r, f.name, nil); isShown {
				log.Printf("shoal: %s works again", f.name())
			}
			return nil
		case r.ctx.Err() != nil:
			return f.endedDuring(last)
		case !err.temporary() || !f.hasPage && isMistakeInTLS(err):
			return err
		}
		last, f.owesBatch, showAt = err, true, least(showAt, now()+silentOutageMax)
		f.outage.report(r, f.name, err)
		if c.messages == nil && r.options.onOutage == nil && !isShown && now() >= showAt {
			isShown = true
			log.Printf("shoal: %s is cut off, and keeps trying: %s: %s", f.name(), err.Code, err.Message)
		}
		if err := c.sleep(r.ctx, c.backoff(round)+err.RetryAfter()); err != nil && r.ctx.Err() == nil {
			return err
		}
	}
}

// isMistakeInTLS finds the errors of configuration, which waiting cannot cure if they occur from the start.
func isMistakeInTLS(err *Error) bool {
	return err.detail("reason") == "certificate" || err.detail("reason") == "tls"
}

// endedDuring returns the error of the context. It names the failure that has held the follower up, if any.
func (f *follower[T]) endedDuring(failure *Error) *Error {
	err := contextError(f.first.ctx)
	if failure != nil {
		err.Message += "; the last attempt failed: " + failure.Message
		err.outage = err.Code == "timeout" && failure.Is(ErrUnavailable)
	}
	return err
}

// A pace makes the pages smaller if the program needs so long for one that a purge overtakes it.
type pace struct {
	limit, most   int
	keys          int // of the last batch, if more changes were waiting
	time, tooSlow time.Duration
}

func (p *pace) took(keys int, time time.Duration) {
	if p.keys, p.time = keys, time; keys > 0 && time < p.tooSlow/16 {
		p.limit = least(2*p.limit, p.most)
	}
}

func (p *pace) wasOvertaken() {
	if p.keys == 0 || p.time < slowBatch {
		return
	}
	if p.time < p.tooSlow/2 {
		p.limit, p.tooSlow = most(p.keys/4, 1), p.time
	} else { // The program pauses after each batch, whatever its size.
		p.limit, p.tooSlow = p.most, never
	}
	p.keys = 0
}

// SPDX-License-Identifier: Apache-2.0

package shoal

// This file makes the overwrites and deletes of one key take effect in the order of their calls, however
// fast they come. They wait in a line, and one at a time has the turn. proto/client/ORDER.md explains
// the rule, which is the same in all four libraries.

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

const (
	roundMusts        = 4             // a round ends with so many writes that cannot be left out
	ttlMSMax          = 3155760000000 // the nodes' limit, 100 years
	valueBytesDefault = 1 << 20
)

// terms are the options in which a write must agree with one that is sent in its place.
type terms struct {
	set     optionSet
	numbers [len(termOptions)]int64
}

var termOptions = [...]option{optConsistency, optN, optR, optW, optPR, optPW, optDW, optSloppy}

type keyName struct{ bucket, key string }

// writeOrder has the lines of a client. Its mutex also guards the lines, their places and the claims.
type writeOrder struct {
	mu         sync.Mutex
	lines      map[keyName]*writeLine
	claims     map[keyName]*claim // the latest one of each key
	clock      func() moment
	valueBytes atomic.Int64 // the maximum size of a value, from the latest answer to hello
}

type writeLine struct {
	order       *writeOrder
	name        keyName
	places      list.List   // of *writePlace
	holder      *writePlace // it has the turn
	begunAt     moment
	last, usual time.Duration // how long turns take
	succeeded   bool          // the last turn
}

// A writeCall is what the writes of one call have in common.
type writeCall struct {
	deletes bool
	terms   *terms // nil if they can neither be left out nor take another's place
	// pull begins a dormant write beside its batch, so that a later one need not wait for all of that.
	// It is called with the mutex held.
	pull func(*writePlace)
}

// A keyWrite is a call's write of one key.
type keyWrite struct {
	*writeCall
	index int // among the items of a batch
	size  int // of the value
}

// A claim holds the position of a batch's write behind the line of its key. It needs far less memory than
// a line and a place, and gets those only when another write of the key is in its way, or has to wait for it.
type claim struct {
	keyWrite
	earlier *claim // of the same key
	place   *writePlace
	holds   *term // set if it has taken the turn without a place
}

// A writePlace is one write in the line of its key. A write of a batch is dormant until the batch
// reaches it.
type writePlace struct {
	keyWrite
	line       *writeLine
	element    *list.Element
	term                     // if it is awake
	decided    chan struct{} // if it has to wait: closed when it has the turn or has ended
	result     *Written      // of the later write that was sent in its place
	awake      bool
	leads      bool // a delete with only such deletes before it; they all have the turn
	inRound    bool
	overtaken  bool // a later write may have taken effect, so this one must not be sent
	standsIn   bool // others were left out for it, so it does not end when its call is canceled
	callerLeft bool // its call was canceled before it was sent
	ended      bool
}

// takesTurn reports whether a put or delete must wait for the earlier overwrites and deletes of its key.
func (r *request) takesTurn(m *method) bool {
	return (m == methodDelete || m == methodPut && r.options.on(optOverwrite)) &&
		!r.options.has(optContext) && !r.isKnownLWW()
}

// terms returns nil for a TTL that the nodes would refuse, so that the caller gets their error.
func (o *options) terms() *terms {
	if o.on(optReturnBody) || o.has(optRequestID) || o.has(optTTL) && o.numbers[optTTL] > ttlMSMax {
		return nil
	}
	var its terms
	for i, id := range termOptions {
		if o.has(id) {
			its.set, its.numbers[i] = its.set|1<<id, o.numbers[id]
		}
	}
	return &its
}

// addClaim makes room for so many claims, if it is the first.
func (w *writeOrder) addClaim(name keyName, c *claim, room int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.claims == nil {
		w.claims = make(map[keyName]*claim, room)
	}
	c.earlier, w.claims[name] = w.claims[name], c
}

// lineOf returns the line of a key, in which all its claims have got their places. The mutex is held.
func (w *writeOrder) lineOf(name keyName) *writeLine {
	l := w.lines[name]
	if l == nil {
		if w.lines == nil {
			w.lines = map[keyName]*writeLine{}
		}
		l = &writeLine{order: w, name: name}
		w.lines[name] = l
	}
	var later *list.Element
	for c := w.claims[name]; c != nil; {
		if c.place = l.add(c.keyWrite); later != nil {
			l.places.MoveBefore(c.place.element, later)
		}
		if later = c.place.element; c.holds != nil { // It is the earliest.
			l.holder, l.begunAt = c.place, c.holds.submitted
			c.place.awake, c.place.term, c.place.leads = true, *c.holds, c.deletes
		}
		c, c.earlier = c.earlier, nil // Otherwise each batch would keep all claims of the one before it.
	}
	w.dropClaims(name)
	return l
}

func (w *writeOrder) dropClaims(name keyName) {
	if delete(w.claims, name); len(w.claims) == 0 {
		w.claims = nil // A map never gives its memory back.
	}
}

// takesFreeTurn gives the claim the turn, if no earlier write of its key is left. The mutex is held.
func (w *writeOrder) takesFreeTurn(name keyName, c *claim, t *term) bool {
	if c.place == nil && c.earlier == nil && w.lines[name] == nil {
		c.holds = t
	}
	return c.holds != nil
}

// leaveFreeTurn ends a write that has taken such a turn.
func (w *writeOrder) leaveFreeTurn(name keyName, c *claim, written Written, err *Error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.place == nil && w.claims[name] == c {
		w.dropClaims(name)
	} else {
		p := w.placeOf(name, c)
		p.line.leave(p, written, err)
	}
}

// placeOf hands the place of a claim to its batch. The mutex is held.
func (w *writeOrder) placeOf(name keyName, c *claim) (p *writePlace) {
	if c.place == nil {
		w.lineOf(name)
	}
	p, c.place = c.place, nil
	return p
}

// add appends a dormant place. The mutex is held.
func (l *writeLine) add(write keyWrite) *writePlace {
	p := &writePlace{keyWrite: write, line: l}
	p.element = l.places.PushBack(p)
	return p
}

// inTurn sends a single put or delete after the earlier overwrites and deletes of its key, or not at all.
func (r *request) inTurn(m *method, send func(*request) (Written, *Error)) (Written, *Error) {
	if !r.takesTurn(m) {
		return send(r)
	}
	order, call := &r.client.order, &writeCall{deletes: m == methodDelete, terms: r.options.terms()}
	if order.mu.Lock(); r.ctx.Err() != nil { // It must not be sent in another write's place.
		order.mu.Unlock()
		return Written{}, r.outcome(contextError(r.ctx))
	}
	// It awakens before the mutex is freed, because nobody could pull it.
	p := order.lineOf(keyName{r.bucket, r.key}).add(keyWrite{writeCall: call, size: len(r.value)})
	p.awaken(r.term)
	order.mu.Unlock()
	return r.sendInTurn(p, send)
}

// awaken lets a dormant write ask for its turn, and reports whether it has got it. The mutex is held.
func (p *writePlace) awaken(t term) (hasTurn bool) {
	if p.awake, p.term = true, t; !p.ended {
		p.leads = p.mayLead()
		p.line.passTurn()
	}
	if hasTurn = p.hasTurn(); !hasTurn && !p.ended {
		p.decided = make(chan struct{})
	}
	return hasTurn
}

func (p *writePlace) mayLead() bool {
	if !p.deletes || p.overtaken {
		return false
	} else if before := p.element.Prev(); before != nil {
		return before.Value.(*writePlace).leads
	}
	return p.line.holder == nil
}

func (p *writePlace) hasTurn() bool {
	return p.line.holder == p || p.leads && !p.ended
}

func notSent() *Error {
	return &Error{Code: "timeout", own: true,
		Message: "the write was not sent, because it waited behind other writes of its key"}
}

// sendInTurn takes a place that is awake, or nil for a write that takes no turn. It leaves the line.
func (r *request) sendInTurn(p *writePlace, send func(*request) (Written, *Error)) (written Written, err *Error) {
	if p == nil {
		return send(r)
	} else if p.decided != nil {
		until := r.deadline
		if r.byContext { // so that the error is that of the context
			until = never
		}
		err = r.client.wait(r.ctx, p.decided, until)
	}
	canceled := err != nil && err.Code == "canceled"
	switch stays, standsIn := p.stopWaiting(canceled); {
	case !stays && p.result != nil:
		return *p.result, nil
	case !stays && err == nil:
		return Written{}, r.outcome(notSent())
	case stays && standsIn && r.mayBeCanceled() && (err == nil || canceled):
		return r.sendBeside(p, send)
	case err != nil:
		err = r.outcome(err)
	default:
		written, err = send(r)
	}
	p.leave(written, err)
	return written, err
}

// sendBeside sends a write in a goroutine of its own, so that it goes on if its call is canceled.
// Earlier writes were left out for this one, and would otherwise fail with it.
func (r *request) sendBeside(p *writePlace, send func(*request) (Written, *Error)) (Written, *Error) {
	var written Written
	var err *Error
	r.value = append([]byte(nil), r.value...)
	if !r.runBeside(func(beside *request) { written, err = beside.sendInTurn(p, send) }) {
		return Written{}, contextError(r.ctx).applying(true)
	}
	return written, r.adopt(err)
}

func (r *request) mayBeCanceled() bool { return !r.isBeside && r.ctx.Done() != nil }

// runBeside gives work a goroutine, and a copy of r that keeps only the deadline of the context. It
// returns false if the call is canceled first. The work then goes on, so it must use no slice of the caller.
func (r *request) runBeside(work func(*request)) bool {
	c, beside, done, stop := r.client, *r, make(chan struct{}), func() {}
	beside.ctx, beside.isBeside = context.Background(), true
	if at, ok := r.ctx.Deadline(); ok {
		beside.ctx, stop = context.WithDeadline(beside.ctx, at)
	}
	run := func() {
		defer close(done)
		defer stop()
		work(&beside)
	}
	c.mu.Lock()
	closed := c.closed
	c.spawn(run)
	if c.mu.Unlock(); closed { // The work fails at once, and leaves its lines.
		run()
	}
	select {
	case <-done:
	case <-r.ctx.Done():
		if !errors.Is(r.ctx.Err(), context.DeadlineExceeded) {
			return false
		}
		<-done
	}
	return true
}

// adopt returns the error of work that ran beside r, with the cause that r's context may have.
func (r *request) adopt(err *Error) *Error {
	if err != nil {
		r.mayApply = err.MayApply
	}
	return r.outcome(err)
}

// endInBatch takes the outcome of a write that has not been sent alone, and returns the final one.
func (p *writePlace) endInBatch(written Written, err *Error) (Written, *Error) {
	if p.leave(written, err); p.result != nil {
		return *p.result, nil
	}
	return written, err
}

// stopWaiting reports whether the write stays in its line. It does if it has the turn, or if its call was
// canceled and it stands in for others. Such a write uses its turn only if one of those still waits.
func (p *writePlace) stopWaiting(canceled bool) (stays, standsIn bool) {
	p.line.order.mu.Lock()
	defer p.line.order.mu.Unlock()
	if canceled && p.standsIn {
		p.callerLeft = true
	} else if !p.hasTurn() || p.callerLeft && !p.isAwaited() {
		p.line.leave(p, Written{}, notSent())
	}
	return !p.ended, p.standsIn
}

// isAwaited reports whether the write covers one whose caller is still there.
func (p *writePlace) isAwaited() bool {
	for at := p.element.Prev(); at != nil; at = at.Prev() {
		if earlier := at.Value.(*writePlace); p.covers(earlier) && !earlier.callerLeft {
			return true
		}
	}
	return false
}

func (p *writePlace) leave(written Written, err *Error) {
	p.line.order.mu.Lock()
	defer p.line.order.mu.Unlock()
	p.line.leave(p, written, err)
}

// leave does nothing for a write that has ended. The mutex is held.
func (l *writeLine) leave(p *writePlace, written Written, err *Error) {
	if p.ended {
		return
	}
	if l.holder == p {
		took := l.order.clock() - l.begunAt
		l.holder, l.succeeded, l.last, l.usual = nil, err == nil, took, least(took, l.last)
		for at := l.places.Front(); at != p.element; {
			earlier := at.Value.(*writePlace)
			if at = at.Next(); err == nil && p.covers(earlier) {
				earlier.end(readOnlyCopy(written))
			} else if err == nil || err.MayApply {
				earlier.overtaken = true
			}
		}
	}
	p.end(nil)
	l.passTurn()
}

// readOnlyCopy returns the result for a write that was left out. Its context covers a value that the
// caller has not seen, so it serves only for reads.
func readOnlyCopy(written Written) *Written {
	if len(written.Context) > 0 {
		written.Context = append(CausalContext{readOnlyMark}, written.Context...)
	}
	return &written
}

func (p *writePlace) end(result *Written) {
	p.line.places.Remove(p.element)
	p.ended, p.result = true, result
	p.wake()
}

func (p *writePlace) wake() {
	if p.decided == nil {
		return
	}
	select {
	case <-p.decided:
	default:
		close(p.decided)
	}
}

// covers reports whether the earlier write may be left out for this one. A value that the nodes may refuse
// for its size is sent, so that its caller gets their error. And no value that they take may depend on it.
func (p *writePlace) covers(earlier *writePlace) bool {
	if p.terms == nil || earlier.terms == nil || *p.terms != *earlier.terms || p.deletes != earlier.deletes {
		return false
	}
	if limit := int(p.line.order.valueBytes.Load()); earlier.size <= limit {
		return p.size <= limit
	}
	return earlier.size <= p.size
}

// coverAmong takes the later writes that will be sent, the nearest last, and returns one that can take this
// one's place. That must have begun, and must not give up much sooner. An overwrite cannot replace a
// counter, set or map. So if the key may hold one, a delete must come before the next overwrite.
func (p *writePlace) coverAmong(sent []*writePlace, mayBeTyped bool) *writePlace {
	for i := len(sent) - 1; i >= 0; i-- {
		if later := sent[i]; later.awake && later.covers(p) && (!p.awake || later.deadline >= p.lateAt()) {
			return later
		} else if mayBeTyped && p.deletes && !later.deletes {
			break
		}
	}
	return nil
}

// isTooLate reports whether the write has too little time left for a turn of the usual length, while the
// newest write has much. If it were sent, each of the following would begin too late as well.
func (p *writePlace) isTooLate(newest *writePlace, at moment) bool {
	needed := most(least(2*p.line.usual, p.span()/2), p.span()/8)
	return p.awake && at+needed > p.deadline && at < newest.lateAt()
}

// passTurn gives dormant writes a turn only if a later write waits for them.
func (l *writeLine) passTurn() {
	for l.holder == nil {
		newest := l.places.Back()
		for newest != nil && !newest.Value.(*writePlace).awake {
			newest = newest.Prev()
		}
		if newest == nil {
			break
		}
		l.begunAt = l.order.clock()
		if front := l.places.Front().Value.(*writePlace); front.leads {
			l.holder = front
		} else if l.holder = l.choose(newest.Value.(*writePlace)); l.holder != nil && l.holder.awake {
			l.holder.wake()
		} else if l.holder != nil {
			l.holder.awake = true
			l.holder.pull(l.holder)
		}
	}
	if l.places.Len() == 0 {
		delete(l.order.lines, l.name)
	}
}

// endOfRound returns the last write of the present round, or of a new one.
func (l *writeLine) endOfRound(newest *writePlace) *list.Element {
	at, musts := l.places.Front(), 0
	for anew := !l.succeeded || !at.Value.(*writePlace).inRound; ; at = at.Next() {
		p := at.Value.(*writePlace)
		if p.inRound = true; p.terms == nil {
			musts++
		}
		if p == newest || musts == roundMusts || !anew && !at.Next().Value.(*writePlace).inRound {
			return at
		}
	}
}

// choose goes through a round from its end, and fails the writes that can be neither left out nor sent.
// It returns the first that is to be sent, or nil if all have failed.
func (l *writeLine) choose(newest *writePlace) (first *writePlace) {
	var sent []*writePlace
	for at := l.endOfRound(newest); at != nil; {
		p := at.Value.(*writePlace)
		at = at.Prev()
		if cover := p.coverAmong(sent, !l.succeeded && !p.overtaken); cover != nil {
			cover.standsIn = true
		} else if p.overtaken || p.isTooLate(newest, l.begunAt) {
			p.end(nil)
		} else {
			sent, first = append(sent, p), p
		}
	}
	return first
}

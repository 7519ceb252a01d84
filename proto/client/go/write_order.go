// SPDX-License-Identifier: Apache-2.0

package shoal

// This file makes the overwrites and deletes of one key take effect in the order of their calls, however
// fast they come. They wait in a line, and one at a time has the turn. proto/client/ORDER.md explains
// the rule, which is the same in all four libraries.

import (
	"container/list"
	"sync"
	"time"
)

// terms are the options in which a write must agree with one that is sent in its place.
type terms struct {
	set     optionSet
	numbers [len(termOptions)]int64
}

var termOptions = [...]option{optConsistency, optN, optR, optW, optPR, optPW, optDW, optSloppy}

type keyName struct{ bucket, key string }

// writeOrder has the lines of a client. Its mutex also guards the lines and their places.
type writeOrder struct {
	mu    sync.Mutex
	lines map[keyName]*writeLine
}

type writeLine struct {
	order       *writeOrder
	name        keyName
	places      list.List   // of *writePlace
	holder      *writePlace // it has the turn
	begunAt     moment
	last, usual time.Duration // how long turns take
	failed      bool          // the last turn
}

// A writePlace is one write in the line of its key. A write of a batch is dormant until the batch
// reaches it.
type writePlace struct {
	line    *writeLine
	element *list.Element
	deletes bool
	terms   *terms // nil if it can neither be left out nor take another's place
	// pull begins a dormant write beside its batch, so that a later one need not wait for all of that.
	// It is called with the mutex held.
	pull      func()
	awake     bool
	term                    // if it is awake
	decided   chan struct{} // if it has to wait: closed when it has the turn or has ended
	leads     bool          // a delete with only such deletes before it; they all have the turn
	inRound   bool
	overtaken bool // a later write may have taken effect, so this one must not be sent
	ended     bool
	result    *Written // of the later write that was sent in its place
}

// takesTurn reports whether a put or delete must wait for the earlier overwrites and deletes of its key.
func (r *request) takesTurn(m *method) bool {
	return (m == methodDelete || m == methodPut && r.options.on(optOverwrite)) &&
		!r.options.has(optContext) && !r.isKnownLWW()
}

func (o *options) terms() *terms {
	if o.on(optReturnBody) || o.has(optRequestID) {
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

// join adds a dormant place to the line of a key.
func (w *writeOrder) join(name keyName, p *writePlace) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p.line = w.lines[name]; p.line == nil {
		if w.lines == nil {
			w.lines = map[keyName]*writeLine{}
		}
		p.line = &writeLine{order: w, name: name}
		w.lines[name] = p.line
	}
	p.element = p.line.places.PushBack(p)
}

// inTurn sends a single put or delete after the earlier overwrites and deletes of its key, or not at all.
func (r *request) inTurn(m *method, send func(*request) (Written, *Error)) (Written, *Error) {
	if !r.takesTurn(m) {
		return send(r)
	}
	p := &writePlace{deletes: m == methodDelete, terms: r.options.terms()}
	r.client.order.join(keyName{r.bucket, r.key}, p)
	p.awaken(r)
	return r.sendInTurn(p, send)
}

// awaken lets a write ask for its turn, with the times of r. It reports whether the write has the turn,
// and whether it was dormant until now, and not pulled.
func (p *writePlace) awaken(r *request) (hasTurn, wasDormant bool) {
	p.line.order.mu.Lock()
	defer p.line.order.mu.Unlock()
	if p.awake {
		return false, false
	}
	if p.awake, p.term = true, r.term; !p.ended {
		p.leads = p.mayLead()
		p.line.passTurn()
	}
	if hasTurn = p.hasTurn(); !hasTurn && !p.ended {
		p.decided = make(chan struct{})
	}
	return hasTurn, true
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
	if result, hasTurn := p.stopWaiting(); result != nil {
		return *result, nil
	} else if !hasTurn && err == nil {
		err = &Error{Code: "timeout", own: true,
			Message: "the write was not sent, because it waited behind other writes of its key"}
	}
	if err != nil {
		err = r.outcome(err)
	} else {
		written, err = send(r)
	}
	p.leave(written, err)
	return written, err
}

// endInBatch takes the outcome of a write that has not been sent alone, and returns the final one.
func (p *writePlace) endInBatch(written Written, err *Error) (Written, *Error) {
	if result, _ := p.stopWaiting(); result != nil {
		return *result, nil
	}
	p.leave(written, err)
	return written, err
}

// stopWaiting ends a write that does not have the turn.
func (p *writePlace) stopWaiting() (result *Written, hasTurn bool) {
	p.line.order.mu.Lock()
	defer p.line.order.mu.Unlock()
	if hasTurn = p.hasTurn(); !hasTurn && !p.ended {
		p.end(nil)
		p.line.passTurn()
	}
	return p.result, hasTurn
}

// leave passes the turn on, if the write has it.
func (p *writePlace) leave(written Written, err *Error) {
	l := p.line
	l.order.mu.Lock()
	defer l.order.mu.Unlock()
	if l.holder != p {
		if p.hasTurn() {
			p.end(nil)
		}
		return
	}
	took := now() - l.begunAt
	l.holder, l.failed, l.last, l.usual = nil, err != nil, took, least(took, l.last)
	written.Context = nil // It would cover a value that the earlier callers have not seen.
	for at := l.places.Front(); at != p.element; {
		earlier := at.Value.(*writePlace)
		if at = at.Next(); err == nil && p.covers(earlier) {
			earlier.end(&written)
		} else if err == nil || err.MayApply {
			earlier.overtaken = true
		}
	}
	p.end(nil)
	l.passTurn()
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

// covers reports whether the earlier write may be left out for this one.
func (p *writePlace) covers(earlier *writePlace) bool {
	return p.terms != nil && earlier.terms != nil && *p.terms == *earlier.terms && (p.deletes || !earlier.deletes)
}

// isLeftOut takes the later writes that will be sent, the nearest last. One that takes its place must
// not give up much sooner. A delete must come before the next overwrite, which cannot replace a counter,
// set or map.
func (p *writePlace) isLeftOut(sent []*writePlace) bool {
	for i := len(sent) - 1; i >= 0; i-- {
		if later := sent[i]; later.covers(p) && (!p.awake || !later.awake || later.deadline >= p.lateAt()) {
			return true
		} else if p.deletes && !later.deletes {
			break
		}
	}
	return false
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
		l.begunAt = now()
		if front := l.places.Front().Value.(*writePlace); front.leads {
			l.holder = front
		} else if l.holder = l.choose(newest.Value.(*writePlace)); l.holder != nil && l.holder.awake {
			l.holder.wake()
		} else if l.holder != nil {
			l.holder.awake = true
			l.holder.pull()
		}
	}
	if l.places.Len() == 0 {
		delete(l.order.lines, l.name)
	}
}

// endOfRound returns the last write of the present round, or of a new one.
func (l *writeLine) endOfRound(newest *writePlace) *list.Element {
	at := l.places.Front()
	for anew := l.failed || !at.Value.(*writePlace).inRound; ; at = at.Next() {
		p := at.Value.(*writePlace)
		if p.inRound = true; p == newest || p.terms == nil || !anew && !at.Next().Value.(*writePlace).inRound {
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
		if at = at.Prev(); p.isLeftOut(sent) {
			continue
		}
		if p.overtaken || p.isTooLate(newest, l.begunAt) {
			p.end(nil)
		} else {
			sent, first = append(sent, p), p
		}
	}
	return first
}

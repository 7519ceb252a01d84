// SPDX-License-Identifier: Apache-2.0

package shoal

// This file has the one kind of queue in which calls wait inside the client: for a place among the calls
// under way, for a connection's window and its room, and for their turn at a key.

import (
	"container/list"
	"context"
	"math"
	"sync"
)

// A line lets calls through while the weight of those that have passed is below its width. The others
// wait, and go in the order that newestFirst gives.
type line struct {
	mu          sync.Mutex
	width, used int
	waiting     list.List // of *place
	served      int       // how many have passed after waiting
}

// A place belongs to a call that waits in a line.
type place struct {
	line    *line
	element *list.Element
	weight  int
	term
	servedBefore int           // line.served when it joined
	passed       chan struct{} // closed when the call may go on
	counted      bool          // its weight is part of line.used
}

// join returns nil if the call may go on at once. Whoever has passed must leave with the same weight.
func (l *line) join(weight int, t term) *place {
	l.mu.Lock()
	p := l.joinLocked(weight, t)
	l.mu.Unlock()
	return p
}

func (l *line) joinLocked(weight int, t term) *place {
	if l.used < l.width { // Then nobody waits.
		l.used += weight
		return nil
	}
	p := &place{line: l, weight: weight, term: t, servedBefore: l.served, passed: make(chan struct{})}
	p.element = l.waiting.PushBack(p)
	return p
}

func (l *line) leave(weight int) {
	l.mu.Lock()
	l.used -= weight
	l.advance()
	l.mu.Unlock()
}

// advance lets as many calls through as there is room for. l.mu is held.
func (l *line) advance() {
	for l.waiting.Len() > 0 && l.used < l.width {
		p := l.take(now())
		l.used += p.weight
		p.counted = true
		close(p.passed)
	}
}

// take removes the call whose turn it is. The line is locked, and not empty.
func (l *line) take(now moment) *place {
	next := l.waiting.Front()
	if oldest := next.Value.(*place); newestFirst(oldest.term, l.waiting.Len(), l.served-oldest.servedBefore, now) {
		next = l.waiting.Back()
	}
	l.served++
	return l.waiting.Remove(next).(*place)
}

// giveUp takes the call out of the line, whether it still waits or has passed meanwhile. It may
// be called again.
func (p *place) giveUp() {
	l := p.line
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting.Remove(p.element); p.counted {
		l.used, p.counted = l.used-p.weight, false
		l.advance()
	}
}

// await returns when the call has passed or until has come, and keeps the place in both cases.
func (p *place) await(ctx context.Context, c *Client, until moment) (passed bool, err *Error) {
	if err = c.wait(ctx, p.passed, until); err != nil {
		return false, err
	}
	select {
	case <-p.passed:
		return true, nil
	default:
		return false, nil
	}
}

// awaitPlace gives up the place if the request ends before it may go on.
func (r *request) awaitPlace(p *place) *Error {
	until := r.deadline
	if r.byContext { // Under overload most calls end here, so they save a timer of their own.
		until = never
	}
	passed, err := p.await(r.ctx, r.client, until)
	switch {
	case err != nil:
	case r.ctx.Err() != nil:
		err = contextError(r.ctx)
	case passed:
		return nil
	default:
		err = r.timedOut()
	}
	if p.giveUp(); err.Code == "timeout" {
		err.Message += "; the call was still waiting behind others of this client"
		r.noteExpired()
	}
	return err
}

// open lets all calls through, now and later.
func (l *line) open() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.width = math.MaxInt
	l.advance()
}

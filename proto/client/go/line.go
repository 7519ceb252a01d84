// SPDX-License-Identifier: Apache-2.0

package shoal

// This file has the one kind of queue in which calls wait inside the client: for the window, for room
// in a connection, and for their turn at a key. It follows the rule of operate/overload.md.

import (
	"container/list"
	"context"
	"math"
	"sync"
	"time"
)

// A line lets calls through while the weight of those that have passed is below its width. The others
// wait, and go oldest first. Once the oldest is late, the newest go first, because under overload
// every call would otherwise begin too late to succeed.
type line struct {
	mu          sync.Mutex
	width, used int
	waiting     list.List // of *place
	ordered     bool      // no call overtakes another; see nextOverwrite
}

// A place belongs to a call that waits in a line.
type place struct {
	line    *line
	element *list.Element
	weight  int
	lateAt  moment
	passed  chan struct{} // closed when the call may go on
	counted bool          // its weight is part of line.used
	overwrite
}

// join returns nil if the call may go on at once. Whoever has passed must leave with the same weight.
func (l *line) join(weight int, lateAt moment) *place {
	l.mu.Lock()
	p := l.joinLocked(weight, lateAt)
	l.mu.Unlock()
	return p
}

func (l *line) joinLocked(weight int, lateAt moment) *place {
	if l.used < l.width { // Then nobody waits.
		l.used += weight
		return nil
	}
	p := &place{line: l, weight: weight, lateAt: lateAt, passed: make(chan struct{})}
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
		next := l.waiting.Front()
		if l.ordered {
			next = nextOverwrite(next)
		} else if now() > next.Value.(*place).lateAt {
			next = l.waiting.Back()
		}
		p := l.waiting.Remove(next).(*place)
		l.used += p.weight
		p.counted = true
		close(p.passed)
	}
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

// lateAt is when the request has used half of its time.
func (r *request) lateAt() moment { return r.submitted + r.span()/2 }

func (r *request) span() time.Duration { return r.deadline - r.submitted }

// SPDX-License-Identifier: Apache-2.0

package shoal

// This file limits how many calls a client has under way. A node needs time even to refuse a call, so
// the window shrinks when calls are refused or time out, and the rest wait in its line. Slow answers
// alone do not shrink it: they may be due to distance, or to the load of other clients.
// ../LOAD.md has the rule.

import (
	"math"
	"time"
)

const (
	// A node stops reading from a connection that has 1,024 unanswered requests. Staying below that
	// leaves room for pings, and for the renewals of locks.
	windowMax, windowMin = 512, 2

	forgetAfter = time.Second // an older cut of the window says nothing about the next burst
	strainLasts = 2 * time.Second
)

// A window is a line whose width follows the answers. line.mu guards it.
type window struct {
	line
	fraction       float64 // the window's size is its width plus this fraction of a call
	cutAt, quickAt moment  // when it last shrank, and when a quick answer last came
}

// A passage describes how the last attempt of a call went, so that the window can adapt.
type passage struct {
	sentAt  moment        // 0 if the call was never sent
	took    time.Duration // until the attempt was answered or given up
	failure *Error
}

func (r *request) enterWindow() *Error {
	c, w := r.client, &r.client.window
	w.mu.Lock()
	if w.width < windowMax && w.used == 0 && now() > w.cutAt+forgetAfter {
		w.resize(windowMax)
	}
	p := w.joinLocked(1, r.lateAt())
	w.mu.Unlock()
	if p == nil {
		return nil
	}
	c.mu.Lock()
	r.fixAfterUS() // Later writes may overtake it in the line, and it must not win over them.
	c.mu.Unlock()
	return r.awaitPlace(p)
}

func (r *request) leaveWindow() {
	c, w, wasCut := r.client, &r.client.window, false
	w.mu.Lock()
	if r.passage.sentAt != 0 && !r.method.paged { // A page takes as much time as it is given.
		wasCut = w.adapt(&r.passage, r.span(), r.deadline)
	}
	w.used--
	w.advance()
	w.mu.Unlock()
	if wasCut {
		c.mu.Lock()
		if !r.node.slow {
			c.strainedUntil = now() + strainLasts
		}
		c.mu.Unlock()
	}
}

// adapt takes the passage of a call with this timeout and deadline. It reports whether the window shrank.
func (w *window) adapt(p *passage, timeout time.Duration, deadline moment) (wasCut bool) {
	at, quick, failure := p.sentAt+p.took, p.took <= timeout/8, p.failure
	switch {
	case failure != nil && failure.Code == "overloaded" && failure.detail("reason") != "rate_limit":
		w.cut(1, at)
		return true
	case at >= deadline || failure != nil && failure.Code == "timeout":
		if wasCut = !quick && w.quickAt < p.sentAt; wasCut {
			w.cut(0.5, at)
		}
	case quick:
		w.quickAt = at
		w.widen(1)
	default:
		w.widen(1.0 / 16)
	}
	return wasCut
}

func (w *window) size() float64 { return float64(w.width) + w.fraction }

// cut starts from the calls that are under way, because the window may be far larger than that.
func (w *window) cut(calls float64, at moment) {
	w.cutAt = at
	w.resize(math.Min(w.size(), float64(w.used)) - calls)
}

func (w *window) widen(calls float64) {
	if w.width < windowMax {
		w.resize(w.size() + calls)
	}
}

func (w *window) resize(size float64) {
	whole, fraction := math.Modf(math.Max(size, windowMin))
	w.width, w.fraction = int(whole), fraction
}

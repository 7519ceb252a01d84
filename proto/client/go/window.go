// SPDX-License-Identifier: Apache-2.0

package shoal

// This file limits how many calls a client has under way. A call that waits in a socket or on a link
// can be neither dropped nor overtaken, so the window shrinks until the cluster clears it in a third
// of the calls' time. The rest wait in the window's line.

import "time"

const (
	// A node stops reading from a connection that has 1,024 unanswered requests. Staying below that
	// leaves room for pings, and for the renewals of locks.
	windowMax, windowMin = 512, 2

	lateMin     = 3               // so many late answers are needed for a cut, however small the window is
	forgetAfter = 5 * time.Second // a cut that is so old says nothing about the next burst
	strainLasts = 2 * time.Second
	routesMax   = 1024
)

// A route groups the calls that take the same time in an idle cluster. That time may be long, as for a
// quorum of far regions, and a smaller window would not shorten it.
type route struct {
	method, bucket string
	level, r, w    int64
}

// A window is a line whose width follows the delay of the answers. line.mu guards it.
type window struct {
	line
	cutAt    moment
	answers  int // since it last grew
	late     int // by how many the late answers lead the others
	quickest map[route]time.Duration
}

// A passage is what the window learns from one call.
type passage struct {
	underWay int           // when the call entered the window, itself included
	sentAt   moment        // of its last attempt, or 0
	took     time.Duration // until that attempt was answered or given up
	failure  *Error
}

func (r *request) enterWindow() *Error {
	c, w := r.client, &r.client.window
	w.mu.Lock()
	if w.used >= w.width && w.waiting.Len() == 0 && now() > w.cutAt+forgetAfter {
		w.width = windowMax
	}
	p := w.joinLocked(1, r.lateAt())
	r.passage.underWay = least(w.used, w.width)
	w.mu.Unlock()
	if p == nil {
		return nil
	}
	c.mu.Lock()
	r.fixAfterUS() // Later writes may overtake it in the line, and it must not win over them.
	c.mu.Unlock()
	err := r.awaitPlace(p)
	r.passage.underWay = p.usedThen
	return err
}

func (r *request) leaveWindow() {
	c, w, strained := r.client, &r.client.window, false
	w.mu.Lock()
	if p := &r.passage; (p.took > lookEvery || p.failure != nil || w.width < windowMax || w.late > 0) &&
		p.sentAt != 0 && !r.method.paged { // A page takes as much time as it is given.
		strained = w.adapt(p, r.route(), r.span())
	}
	w.used--
	w.advance()
	w.mu.Unlock()
	if strained {
		c.mu.Lock()
		if !r.node.slow {
			c.strainedUntil = now() + strainLasts
		}
		c.mu.Unlock()
	}
}

func (r *request) route() route {
	number := func(id option) int64 {
		if r.options.has(id) {
			return r.options.numbers[id] + 1<<8
		}
		return 0
	}
	return route{r.method.name, r.bucket, number(optConsistency), number(optR), number(optW)}
}

// adapt takes the passage of a call that had the time span. It reports whether the call was refused, or
// was late while others wait.
func (w *window) adapt(p *passage, way route, span time.Duration) (strained bool) {
	idle := w.idleTime(p, way, span)
	delay, allowed := p.took-idle, most(span-idle, 0)/3
	refused := p.failure != nil && p.failure.Code == "overloaded" && p.failure.detail("reason") != "rate_limit"
	if !refused && delay <= allowed {
		w.grow(delay < allowed/2)
		return false
	}
	strained = refused || w.waiting.Len() > 0
	if p.sentAt <= w.cutAt || p.underWay <= windowMin { // Earlier calls do not show the last cut's effect.
		return strained
	}
	// A few answers are late in any busy cluster. Only a majority shows that the window is too large.
	size := least(w.width, p.underWay)
	if w.late++; w.late >= most(size/4, lateMin) {
		percent := least(most(100*(idle+allowed)/most(p.took, 1), 50), 75)
		w.width = most(size*int(percent)/100, windowMin)
		w.cutAt, w.answers, w.late = p.sentAt+p.took, 0, 0
	}
	return strained
}

// grow doubles the window with each round trip while the answers are quick. Otherwise it adds one call.
func (w *window) grow(quick bool) {
	if w.answers++; w.width < windowMax && (w.answers >= w.width || quick && w.late == 0) {
		w.width, w.answers = w.width+1, 0
	}
	w.late = most(w.late-1, 0)
}

// idleTime returns how long a call on this route takes without queues, or 0 if that is unknown.
func (w *window) idleTime(p *passage, way route, span time.Duration) time.Duration {
	idle, known := w.quickest[way]
	switch {
	case p.failure != nil:
		return idle
	case !known || p.took < idle:
		idle = p.took
	case p.underWay <= windowMin: // The route has become slower, or other clients fill the queues.
		idle = most(idle, least(p.took, span/4))
	default:
		return idle
	}
	if w.quickest == nil || len(w.quickest) == routesMax && !known {
		w.quickest = map[route]time.Duration{}
	}
	w.quickest[way] = idle
	return idle
}

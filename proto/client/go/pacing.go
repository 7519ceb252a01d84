// SPDX-License-Identifier: Apache-2.0

package shoal

// This file decides how many calls a connection may have under way, and which waiting call goes next.
// ../LOAD.md gives the reasons for both rules. All libraries share them, and are tested with
// proto/vectors/pacing.txt.

import "time"

const (
	// A node stops reading from a connection that has 1,024 unanswered requests. Staying below that
	// leaves room for pings, and for the renewals of locks.
	windowMax, windowMin = 512, 2
	windowCut            = 2
	slowAnswersPerCall   = 32 // so many widen a window by one call
)

// A term is the time that a call has.
type term struct{ submitted, deadline moment }

var untimed = term{deadline: never}

func (t term) span() time.Duration { return t.deadline - t.submitted }

// lateAt is when the call has used half of its time.
func (t term) lateAt() moment { return t.submitted + t.span()/2 }

// A passage is one attempt of a call.
type passage struct {
	term
	sentAt moment
	load   int // the calls that were under way then, including this one
}

type ending int

const (
	endAnswered ending = iota
	endRefused
	endTimedOut
)

// A window is a line whose width follows the answers. line.mu guards it.
type window struct {
	line
	answered    moment        // when the last of the calls was sent that were answered in time
	usual       time.Duration // what the last call took that had hardly any others before it
	slowAnswers int
}

// noteEnd takes the end of an attempt, which w.used still includes. It reports whether the window was cut.
func (w *window) noteEnd(p passage, end ending, now moment) (wasCut bool) {
	if end == endAnswered && now < p.deadline {
		if w.width < windowMax {
			w.widen(p, now-p.sentAt)
		}
		return false
	}
	if end != endRefused && w.answered > p.sentAt {
		return false // A call that was sent later was in time, so the connection has not held this one up.
	}
	if w.width == windowMax {
		w.usual = never // A full window learns nothing.
	}
	w.width = most(least(w.width, w.used)-windowCut, windowMin)
	return true
}

func (w *window) widen(p passage, took time.Duration) {
	if p.load <= windowMin {
		w.usual = took
	}
	isSlow := took-w.usual > p.span()/8
	if w.slowAnswers += oneIf(isSlow); !isSlow || w.slowAnswers%slowAnswersPerCall == 0 {
		w.width++
	}
	w.answered = most(w.answered, p.sentAt)
}

// newestFirst reports whether the newest of the waiting calls goes next, instead of the oldest. served
// counts the calls that have had their turn while the oldest has waited.
func newestFirst(oldest term, waiting, served int, now moment) bool {
	timeout, waited := float64(oldest.span()), float64(now-oldest.submitted) // An untimed call would overflow.
	return 2*waited > timeout && (8*waited > 7*timeout || 4*waited*float64(waiting) > 3*timeout*float64(served))
}

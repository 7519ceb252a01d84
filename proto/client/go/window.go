// SPDX-License-Identifier: Apache-2.0

package shoal

// This file limits the calls under way. A call first needs one of the client's places, so that few calls
// are tied to a node that may yet fail. Each attempt then needs a place in its connection's window.

import "time"

const strainLasts = 2 * time.Second

// isStrained reports whether a healthy node has lately had more calls than it could take.
func (c *Client) isStrained() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return now() < c.strainedUntil
}

func (r *request) queues() bool { return !r.urgent && r.waitUntil == 0 }

func (r *request) enterClient() *Error {
	c := r.client
	p := c.underWay.join(1, r.term)
	if p == nil {
		return nil
	}
	c.mu.Lock()
	r.fixAfterUS() // Later writes may overtake it in the line, and it must not win over them.
	c.mu.Unlock()
	return r.awaitPlace(p)
}

// enterWindow returns the attempt's load and the time. It unlocks c.mu while it waits.
func (r *request) enterWindow(k *conn, at moment) (int, moment, *Error) {
	if !r.queues() {
		return 0, at, nil
	}
	w := &k.window
	w.mu.Lock()
	if w.used == 0 {
		w.width = windowMax
	}
	p := w.joinLocked(1, r.term)
	load := w.used
	w.mu.Unlock()
	if p == nil {
		return load, at, nil
	}
	if err := r.awaitPlaceAt(k, p); err != nil {
		return 0, 0, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.used, now(), nil
}

// awaitPlaceAt waits in a line of this connection. It unlocks c.mu meanwhile.
func (r *request) awaitPlaceAt(k *conn, p *place) *Error {
	r.fixAfterUS() // as in enterClient
	r.client.mu.Unlock()
	err := r.awaitPlace(p)
	r.client.mu.Lock()
	if err == nil && k.lost {
		return errMoved
	}
	return err
}

// leaveWindow takes an empty passage if the attempt was not sent.
func (r *request) leaveWindow(k *conn, p passage, answer reply) {
	if r.queues() && !answer.keepsPlace && k.window.endAttempt(p, answer) {
		r.client.mu.Lock()
		k.noteStrain()
		r.client.mu.Unlock()
	}
}

// heirOf returns a call that keeps a's place in the window when its context has reached its deadline.
// That happens just before the node answers, and only the answer says why the call was late.
func (k *conn) heirOf(a *call, p passage) *call {
	return &call{endsAt: a.endsAt, then: func(result value, err *Error, at moment) {
		if k.window.endAttempt(p, reply{result: result, err: err, at: at}) {
			k.noteStrain()
		}
	}}
}

// noteStrain follows a cut of the window. c.mu is held.
func (k *conn) noteStrain() {
	if !k.node.slow {
		k.client.strainedUntil = now() + strainLasts
	}
}

// endAttempt frees an attempt's place, and reports whether its answer has cut the window.
func (w *window) endAttempt(p passage, answer reply) (wasCut bool) {
	end, counts := endingOf(answer.err)
	counts = counts && p.load > 0 && (answer.at < p.deadline || !batchAwaitedSyncs(answer.result))
	w.mu.Lock()
	defer w.mu.Unlock()
	wasCut = counts && w.noteEnd(p, end, answer.at)
	w.used--
	w.advance()
	return wasCut
}

// batchAwaitedSyncs reports whether a key of a batch has timed out only because it waited for disks.
func batchAwaitedSyncs(answer value) (found bool) {
	answer.get("results").each(func(result value) {
		found = found || result.get("error").at(2).get("reason").text() == "syncs"
	})
	return found
}

// endingOf returns false for an error that says nothing about the node's load.
func endingOf(err *Error) (ending, bool) {
	switch {
	case err == nil || err.detail("reason") == "building":
		return endAnswered, true
	case err.detail("reason") == "syncs": // Fewer calls would not make the disks any quicker.
		return endAnswered, false
	case err.Code == "overloaded" && err.detail("reason") != "rate_limit":
		return endRefused, true
	case err.Code == "timeout":
		return endTimedOut, true
	}
	return endAnswered, err.Code != "canceled" && err.Code != "unreachable"
}

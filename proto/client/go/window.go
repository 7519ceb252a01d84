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
	if !r.queues() {
		return
	}
	c, w, wasCut := r.client, &k.window, false
	end, counts := endingOf(answer.err)
	w.mu.Lock()
	if counts && p.load > 0 {
		wasCut = w.noteEnd(p, end, answer.at)
	}
	w.used--
	w.advance()
	w.mu.Unlock()
	if wasCut {
		c.mu.Lock()
		if !k.node.slow {
			c.strainedUntil = now() + strainLasts
		}
		c.mu.Unlock()
	}
}

// endingOf returns false for an error that says nothing about the node's load.
func endingOf(err *Error) (ending, bool) {
	switch {
	case err == nil || err.detail("reason") == "building":
		return endAnswered, true
	case err.Code == "overloaded" && err.detail("reason") != "rate_limit":
		return endRefused, true
	case err.Code == "timeout":
		return endTimedOut, true
	}
	return endAnswered, err.Code != "canceled" && err.Code != "unreachable"
}

// SPDX-License-Identifier: Apache-2.0

package shoal

// This file tells a node how many calls have expired before they could be sent. No node has seen those,
// so the cluster would otherwise call itself healthy (client-protocol.md, "Reporting expired calls").

import "time"

const (
	fairTimeout   = 20 * time.Millisecond // a healthy cluster may miss a shorter timeout
	gatherExpired = 500 * time.Millisecond
)

// noteExpired counts a request whose time has ended while it waited in a line.
func (r *request) noteExpired() {
	if c := r.client; r.span() >= fairTimeout && c.expiredCalls.Add(1) == 1 {
		time.AfterFunc(gatherExpired, c.reportExpired)
	}
}

// reportExpired lets the nodes take turns, so that each one's status shows the trouble soon.
func (c *Client) reportExpired() {
	var o options
	o.put(optExpiredCalls, c.expiredCalls.Swap(0))
	c.mu.Lock()
	defer c.mu.Unlock()
	for range c.conns {
		c.toldOfExpired = (c.toldOfExpired + 1) % len(c.conns)
		if k := c.conns[c.toldOfExpired]; k.verified && !k.lost {
			k.post("ping", &o, now(), func(value, *Error, moment) {})
			return
		}
	}
}

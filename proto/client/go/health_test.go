// SPDX-License-Identifier: Apache-2.0

package shoal

import "testing"

// The test runs the ticks by itself, on connections without sockets.
func TestACallThatLeavesADroppedConnectionCanDialAtOnce(t *testing.T) {
	c, at := &Client{}, 60*tickEvery
	connect := func() *conn {
		k := &conn{client: c, node: &node{}, calls: map[uint32]*call{}, verified: true, end: func() {}}
		k.node.conn, c.conns = k, append(c.conns, k)
		return k
	}
	busy, idle, hasLeft := connect(), connect(), false
	busy.expect(&call{endsAt: never, impatient: true, then: func(value, *Error, moment) { hasLeft = true }}, at)
	for tick := 1; tick <= 3; tick++ {
		at += tickEvery
		c.tick(at)
	}
	if !hasLeft || idle.node.conn != nil || idle.node.failures > 0 {
		t.Errorf("after 750 ms, the call has left: %v; the idle connection is closed: %v; its node has %d failures",
			hasLeft, idle.lost, idle.node.failures)
	}
}

// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"net"
	"strings"
	"testing"
)

// If batches put the check off, a steady stream of them would hide a slow node for good.
func TestALateNodeIsCheckedAlthoughItHasABatch(t *testing.T) {
	s := startStalled(t)
	go s.GetMany(background, strings.Fields(strings.Repeat("k ", batchKeysMax)))
	s.next()
	s.client.mu.Lock()
	defer s.client.mu.Unlock()
	k := s.client.conns[0]
	k.late = true
	k.look(now() + slowPingEvery)
	equal(t, k.checking, true)
}

func TestALargeCallDoesNotWaitUntilItsSilentOwnerHasFailed(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	equal(t, err, nil)
	defer silent.Close()
	s, owner := startStalled(t), silent.Addr().String()
	c := s.client
	equal(t, c.Ping(background), nil)
	c.mu.Lock()
	c.layout.members[0] = []string{owner}
	c.setHosts([]string{owner}, func(*host) bool { return true })
	c.mu.Unlock()

	go s.GetMany(background, strings.Fields(strings.Repeat("k ", 500)))
	s.next()
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.hosts[owner].nodes[0]
	equal(t, []any{n.conn != nil, n.failures}, []any{true, 0})
}

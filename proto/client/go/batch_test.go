// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"net"
	"strings"
	"testing"
	"time"
)

func TestTheKeysOfABatchExcuseALatePing(t *testing.T) {
	s, before := startStalled(t), now()
	keys := make([]string, 500)
	for i := range keys {
		keys[i] = "k"
	}
	go s.GetMany(background, keys)
	s.next()
	s.client.mu.Lock()
	defer s.client.mu.Unlock()
	equal(t, s.client.conns[0].busyUntil >= before+500*time.Millisecond, true)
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

// SPDX-License-Identifier: Apache-2.0

package shoal

import (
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

func TestOnlyTheBatchOfALargeCallWaitsLongForAConnection(t *testing.T) {
	c := startMock(t, nil, nil)
	greeting := &host{lookedUpAt: 1, nodes: []*node{{conn: &conn{silentTicks: pingTicks}}}}
	for _, how := range []struct{ isBulk, batch bool }{{true, true}, {true, false}, {false, true}} {
		r := request{client: c, isBulk: how.isBulk, term: term{0, 8 * time.Second},
			tries: tries{method: &method{batch: how.batch}}}
		long := how.isBulk && how.batch
		equal(t, []bool{r.isPatient(0), r.isPatient(time.Second), r.isComing(greeting), r.isPatient(2 * time.Second)},
			[]bool{true, long, long, false})
	}
}

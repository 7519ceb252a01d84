// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"
)

var background = context.Background()

func writesInLine(c *Client) int {
	c.order.mu.Lock()
	defer c.order.mu.Unlock()
	if l := c.order.lines[keyName{"b", "k"}]; l != nil {
		return l.places.Len()
	}
	return 0
}

func TestOverwritesKeepTheirOrderThroughAStall(t *testing.T) {
	const count = 6
	stalled, stored := make(chan heard, 1), make(chan string, count)
	first := true
	c := startMock(t, nil, func(call heard) {
		if call.method == "put" {
			stored <- call.params.at(2).text()
		}
		if first {
			first = false
			stalled <- call
		} else {
			call.answer(anyResult)
		}
	})
	b, results := c.Bucket("b", Overwrite()), make(chan error, count)
	for i := 0; i < count; i++ {
		go func(state []byte, inBatch bool, quorum Option) { // Their quorums differ, so all are sent.
			var err error
			if inBatch {
				_, err = b.PutMany(background, []Item{{Key: "k", Value: state}}, quorum)
			} else {
				_, err = b.Put(background, "k", state, quorum)
			}
			results <- err
		}([]byte(strconv.Itoa(i)), i%2 == 1, W(Replicas(1+i)))
		eventually(t, func() bool { return writesInLine(c) == i+1 })
	}
	read := <-stalled
	// This one runs out of time while it waits, and must not go on without its turn.
	_, err := b.Put(background, "k", []byte("impatient"), Timeout(turnStall+100*time.Millisecond))
	equal(t, []bool{errors.Is(err, ErrTimeout), errors.Is(err, ErrMayApply)}, []bool{true, false})
	read.answer(anyResult)
	for i := 0; i < count; i++ {
		equal(t, []any{<-results, <-stored}, []any{nil, strconv.Itoa(i)})
	}
	equal(t, writesInLine(c), 0)
}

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

func overwritesWaiting(c *Client) int {
	c.lines.mu.Lock()
	defer c.lines.mu.Unlock()
	if l := c.lines.byName[lineName{toOverwrite, "b", "k"}]; l != nil {
		return l.members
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
		go func(state []byte, inBatch bool) {
			var err error
			if inBatch {
				_, err = b.PutMany(background, []Item{{Key: "k", Value: state}})
			} else {
				_, err = b.Put(background, "k", state)
			}
			results <- err
		}([]byte(strconv.Itoa(i)), i%2 == 1)
		eventually(t, func() bool { return overwritesWaiting(c) == i+1 })
	}
	read := <-stalled
	// This one runs out of time while it waits, and must not go on without its turn.
	_, err := b.Put(background, "k", []byte("impatient"), Timeout(turnStall+100*time.Millisecond))
	equal(t, []bool{errors.Is(err, ErrTimeout), errors.Is(err, ErrMayApply)}, []bool{true, false})
	read.answer(anyResult)
	for i := 0; i < count; i++ {
		equal(t, []any{<-results, <-stored}, []any{nil, strconv.Itoa(i)})
	}
	equal(t, overwritesWaiting(c), 0)
}

func TestLateOverwritesSucceedWithTheNextEqualOne(t *testing.T) {
	for _, refuses := range []bool{false, true} {
		stored := make(chan string, 4)
		c := startMock(t, nil, func(call heard) {
			if state := call.params.at(2).text(); call.method != "put" {
				call.answer(anyResult)
			} else if stored <- state; refuses && state == "3" {
				call.refuse("too_large")
			} else {
				call.answer(anyResult)
			}
		})
		holder := c.join(lineName{toOverwrite, "b", "k"}, untimed)
		outcomes := make([]chan []bool, 4)
		for i, option := range []Option{TTL(time.Hour), {}, {}, {}} {
			outcomes[i] = make(chan []bool, 1)
			go func(i int, option Option) {
				written, err := c.Bucket("b").Put(background, "k", []byte(strconv.Itoa(i)), Overwrite(), option)
				outcomes[i] <- []bool{err == nil, len(written.Context) > 0}
			}(i, option)
			eventually(t, func() bool { // The newest waiter becomes late.
				holder.line.mu.Lock()
				defer holder.line.mu.Unlock()
				if holder.line.waiting.Len() <= i {
					return false
				}
				newest := holder.line.waiting.Back().Value.(*place)
				newest.term = term{}
				return newest.terms != nil
			})
		}
		holder.leave(true)
		equal(t, [][]bool{<-outcomes[0], <-outcomes[1], <-outcomes[2], <-outcomes[3]},
			[][]bool{{true, true}, {true, false}, {true, refuses}, {!refuses, !refuses}})
		equal(t, []any{<-stored, <-stored, len(stored)}, []any{"0", "3", oneIf(refuses)})
	}
}

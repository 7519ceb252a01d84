// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"context"
	"errors"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"
)

var background = context.Background()

func writesInLine(c *Client) int {
	c.order.mu.Lock()
	defer c.order.mu.Unlock()
	if l := c.order.lines[keyName{"b", "k"}]; l != nil {
		return l.places.Len()
	} else if only := c.order.claims[keyName{"b", "k"}]; only != nil && only.holds != nil {
		return 1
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

// stalledWrites has a client whose calls each wait until the test answers them.
type stalledWrites struct {
	*Bucket
	t     *testing.T
	calls chan heard
}

func startStalled(t *testing.T) stalledWrites {
	calls := make(chan heard, 16)
	return stalledWrites{startMock(t, nil, func(call heard) { calls <- call }).Bucket("b", Overwrite()), t, calls}
}

// queue returns when the write is in the line of the key k.
func (s stalledWrites) queue(ctx context.Context, value []byte, inBatch bool, opts ...Option) chan error {
	before, result := writesInLine(s.client), make(chan error, 1)
	go func() {
		var err error
		if inBatch {
			_, err = s.PutMany(ctx, []Item{{Key: "k", Value: value}}, opts...)
		} else {
			_, err = s.Put(ctx, "k", value, opts...)
		}
		result <- err
	}()
	eventually(s.t, func() bool { return writesInLine(s.client) == before+1 })
	return result
}

func (s stalledWrites) next() heard {
	select {
	case call := <-s.calls:
		return call
	case <-time.After(30 * time.Second):
		s.t.Fatal("the client has sent nothing more")
		return heard{}
	}
}

// store answers the read and the write of an overwrite, and returns its value.
func (s stalledWrites) store(read heard) string {
	if read.method == "get" {
		read.answer(anyResult)
		write := s.next()
		defer write.answer(anyResult)
		return write.params.at(2).text()
	}
	read.answer("\x81\xa7results\x91" + anyResult)
	write := s.next()
	defer write.answer("\x81\xa7results\x91" + anyResult)
	return write.params.at(1).at(0).at(1).text()
}

func TestACanceledCallFailsNoWriteThatWasLeftOutForIt(t *testing.T) {
	for _, how := range []struct{ inBatch, sent bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		s, value := startStalled(t), []byte("last")
		leaving, cancel := context.WithCancel(background)
		first := s.queue(background, []byte("first"), false)
		leftOut, between := s.queue(background, nil, false), s.queue(background, []byte("between"), false, DW(1))
		last := s.queue(leaving, value, how.inBatch)
		equal(t, s.store(s.next()), "first")
		read := s.next()
		if how.sent {
			equal(t, s.store(read), "between")
			read = s.next()
		}
		cancel()
		err := <-last
		equal(t, []bool{errors.Is(err, context.Canceled), errors.Is(err, ErrMayApply)}, []bool{true, true})
		if copy(value, "junk"); !how.sent { // The caller may use its slice again.
			equal(t, s.store(read), "between")
			read = s.next()
		}
		equal(t, s.store(read), "last")
		equal(t, []error{<-first, <-leftOut, <-between}, []error{nil, nil, nil})
	}
}

func TestACanceledBatchFailsNoDormantWriteThatWasLeftOutForIt(t *testing.T) {
	s, dormant := startStalled(t), claim{keyWrite: keyWrite{writeCall: &writeCall{terms: &terms{}}}}
	leaving, cancel := context.WithCancel(background)
	s.client.order.addClaim(keyName{"b", "k"}, &dormant, 0)
	value, result := []byte("last"), make(chan error)
	put := func() {
		_, err := s.PutMany(leaving, []Item{{Key: "k", Value: value}})
		result <- err
	}
	go put()
	read := s.next()
	cancel()
	equal(t, errors.Is(<-result, ErrMayApply), true)
	copy(value, "junk")
	equal(t, s.store(read), "last")
	eventually(t, func() bool { return writesInLine(s.client) == 0 })
	equal(t, dormant.place.result.Context, CausalContext("\x80c"))

	// A call that was canceled beforehand takes nobody's place.
	s.client.order.addClaim(keyName{"b", "k"}, &dormant, 0)
	go put()
	_, err := s.Put(leaving, "k", value)
	for _, err := range []error{err, <-result} {
		equal(t, []bool{errors.Is(err, context.Canceled), errors.Is(err, ErrMayApply)}, []bool{true, false})
	}
	equal(t, []any{writesInLine(s.client), dormant.place.overtaken}, []any{1, false})
}

func TestABatchUsesATurnWhileItsOtherKeysAreUnderWay(t *testing.T) {
	s, result := startStalled(t), make(chan error)
	first := s.queue(background, []byte("first"), false)
	read := s.next()
	go func() {
		_, err := s.PutMany(background, []Item{{Key: "free", Value: []byte("slow")}, {Key: "k", Value: []byte("shared")}})
		result <- err
	}()
	slow := s.next()
	equal(t, []string{s.store(read), s.store(s.next()), s.store(slow)}, []string{"first", "shared", "slow"})
	equal(t, []error{<-first, <-result}, []error{nil, nil})
}

func TestAWriteWaitsForABatchThatHasFoundItsTurnFree(t *testing.T) {
	for _, inBatch := range []bool{false, true} {
		s := startStalled(t)
		first := s.queue(background, []byte("first"), true)
		read := s.next()
		second := s.queue(background, []byte("second"), inBatch)
		equal(t, []any{len(s.calls), s.store(read), s.store(s.next())}, []any{0, "first", "second"})
		equal(t, []any{<-first, <-second, writesInLine(s.client)}, []any{nil, nil, 0})
	}
}

func TestAWriteWithATTLThatNodesRefuseIsSent(t *testing.T) {
	s := startStalled(t)
	s.queue(background, []byte("first"), false)
	s.queue(background, []byte("wrong"), false, TTL(101*366*24*time.Hour))
	last := s.queue(background, []byte("last"), false)
	equal(t, []any{s.store(s.next()), s.store(s.next()), s.store(s.next()), <-last}, []any{"first", "wrong", "last", nil})
}

func TestAnUnsentKeyOfABatchNeedsLittleMemory(t *testing.T) {
	s, items := startStalled(t), make([]Item, 50000)
	for i := range items {
		items[i].Key = strconv.Itoa(i)
	}
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	before := heap()
	go s.PutMany(background, items)
	s.next()
	if each := (heap() - before) / len(items); each > 300 {
		t.Fatalf("each key takes %d bytes", each)
	} else {
		t.Log(each, "bytes for each key")
	}
}

func TestOnlyReadsSendAReadOnlyContext(t *testing.T) {
	var sent []string
	b := startMock(t, nil, func(call heard) {
		sent = append(sent, call.method+":"+call.option("context").text())
		if call.method == "change" && strings.Contains(call.params.at(3).text(), "remove") {
			sent = append(sent, "with a remove")
		}
		call.answer(anyResult)
	}).Bucket("b", Overwrite())
	seen := Seen(CausalContext("\x80c"))
	b.Get(background, "k", seen)
	b.GetTyped(background, "k", seen)
	b.Put(background, "k", nil, seen)
	b.PutMany(background, []Item{{Key: "k", Option: seen}})
	b.Delete(background, "k", seen)
	b.DeleteMany(background, []Item{{Key: "k", Option: seen}})
	b.ChangeSet(background, "k", SetChange{Remove: []string{"item"}}, seen)
	b.client.Close()
	equal(t, strings.Join(sent, " "), "get:c get:c put: put: get: get: change:")
}

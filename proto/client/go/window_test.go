// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
	"time"
)

func waitingIn(l *line) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waiting.Len()
}

func TestACallThatEndsBehindAFullWindowIsNeverSent(t *testing.T) {
	calls := make(chan heard, 2*windowMax)
	c := startMock(t, nil, func(call heard) { calls <- call })
	b := c.Bucket("b")
	for i := 0; i < windowMax; i++ {
		go b.Get(background, "early")
	}
	eventually(t, func() bool { return len(calls) == windowMax })
	_, err := b.Put(background, "ended", nil, Timeout(time.Millisecond))
	equal(t, []bool{errors.Is(err, ErrTimeout), errors.Is(err, ErrMayApply)}, []bool{true, false})
	go b.Get(background, "next")
	eventually(t, func() bool { return waitingIn(&c.underWay) == 1 })
	for i := 0; i < windowMax; i++ {
		(<-calls).answer(anyResult)
	}
	equal(t, (<-calls).key(), "next")
}

// A context's deadline ends the call before the node can say why it is late.
func TestOnlyTheNodesAnswerToALateCallNarrowsTheWindow(t *testing.T) {
	for details, narrows := range map[string]bool{"\x80": true, "\x81\xa6reason\xa5syncs": false} {
		calls, ended := make(chan heard, 1), make(chan error)
		c := startMock(t, nil, func(call heard) { calls <- call })
		ctx := untimedContext{background, make(chan struct{})}
		go func() {
			_, err := c.Bucket("b").Put(ctx, "k", nil)
			ended <- err
		}()
		put := <-calls
		close(ctx.done)
		equal(t, errors.Is(<-ended, ErrTimeout), true)
		put.reply("\x93\xa7timeout\xa0" + details + "\xc0")
		c.Ping(background) // Its answer follows that of the put.
		c.mu.Lock()
		equal(t, c.strainedUntil > 0, narrows)
		c.mu.Unlock()
	}
}

// An untimedContext reaches its deadline when done is closed.
type untimedContext struct {
	context.Context
	done chan struct{}
}

func (c untimedContext) Done() <-chan struct{} { return c.done }

func (c untimedContext) Err() error {
	select {
	case <-c.done:
		return context.DeadlineExceeded
	default:
		return nil
	}
}

func TestRefusalsNarrowTheWindowUntilTheConnectionIsIdle(t *testing.T) {
	calls, ended := make(chan heard, 100), make(chan error, 100)
	c := startMock(t, nil, func(call heard) { calls <- call })
	begin := func(count int) {
		for i := 0; i < count; i++ {
			go func() {
				_, err := c.Bucket("b").Get(background, "k")
				ended <- err
			}()
		}
	}
	refuse := func(count int) {
		for i := 0; i < count; i++ {
			(<-calls).refuse("overloaded")
			<-ended
		}
	}
	begin(10)
	eventually(t, func() bool { return len(calls) == 10 })
	refuse(9)
	begin(10)
	c.mu.Lock()
	w := &c.conns[0].window
	c.mu.Unlock()
	eventually(t, func() bool { return len(calls) == windowMin && waitingIn(&w.line) == 9 })
	refuse(11)
	begin(10)
	eventually(t, func() bool { return len(calls) == 10 })
	refuse(10)
}

// slowLink carries about a megabyte a second while slow is true.
func slowLink(slow *atomic.Bool) func(net.Conn) io.Reader {
	return func(socket net.Conn) io.Reader {
		socket.(*net.TCPConn).SetReadBuffer(1 << 16)
		return readFunc(func(into []byte) (int, error) {
			size, err := socket.Read(into)
			if slow.Load() {
				time.Sleep(time.Duration(size) * time.Microsecond)
			}
			return size, err
		})
	}
}

func TestLargeValuesWaitUnsentAndARenewalPassesThem(t *testing.T) {
	const count = 200
	var slow atomic.Bool
	var puts, putsBeforeRenewal atomic.Int64
	slow.Store(true)
	c := startMock(t, slowLink(&slow), func(call heard) {
		if call.method == "put" {
			puts.Add(1)
		} else if call.method == "register_touch" {
			putsBeforeRenewal.Store(puts.Load())
		}
		call.answer(anyResult)
	})
	lock, err := c.Registers("b").Lock(background, "k", time.Hour)
	equal(t, err, nil)
	ctx, cancel := context.WithCancel(background)
	sent, large := make(chan bool, count), make([]byte, 100_000)
	for i := 0; i < count; i++ {
		go func(key string) {
			_, err := c.Bucket("b").Put(ctx, key, large)
			sent <- err == nil || errors.Is(err, ErrMayApply)
		}(strconv.Itoa(i))
	}
	c.mu.Lock()
	room := &c.conns[0].room
	c.mu.Unlock()
	eventually(t, func() bool { return waitingIn(room) > count/2 })
	queuedAt := puts.Load()
	equal(t, lock.write(background, methodRegTouch), (*Error)(nil))
	cancel()
	maySent := int64(0)
	for i := 0; i < count; i++ {
		maySent += int64(oneIf(<-sent))
	}
	slow.Store(false)
	_, err = c.Bucket("b").Get(background, "after")
	equal(t, []any{err, puts.Load()}, []any{nil, maySent})
	if passed := putsBeforeRenewal.Load() - queuedAt; passed > count/10 || maySent > count/2 {
		t.Errorf("the renewal came after %d puts, and %d were sent", passed, maySent)
	}
}

func TestANodeIsNotSilentWhileItReceivesALargeValue(t *testing.T) {
	var slow atomic.Bool
	slow.Store(true)
	c := startMock(t, slowLink(&slow), func(call heard) {
		equal(t, call.option("retry").bool(), false)
		call.answer(anyResult)
	})
	_, err := c.Bucket("b").Put(background, "k", make([]byte, 2<<20))
	equal(t, err, nil)
}

func TestOnlyATLSHandshakeGetsTenSeconds(t *testing.T) {
	stalled, err := net.Listen("tcp", "127.0.0.1:0") // It never answers.
	if err != nil {
		t.Fatal(err)
	}
	defer stalled.Close()
	for settings, want := range map[*tls.Config]int{nil: greetingTickMax, {}: int(10 * time.Second / tickEvery)} {
		c, _ := New(Config{Nodes: []string{stalled.Addr().String()}, TLS: settings})
		defer c.Close()
		c.mu.Lock()
		c.dial(c.nodes[0], now())
		k := c.conns[0]
		c.mu.Unlock()
		eventually(t, func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			for !k.lost && (k.secures || k.socket != nil) {
				c.tick(now())
			}
			return k.lost
		})
		equal(t, k.silentTicks, want+1)
	}
}

func TestAReadingOfTheClockThatHasWaitedIsNarrowed(t *testing.T) {
	const ms = time.Millisecond
	for jumpMS, sharp := range map[int64]bool{0: true, 5000: false, -5000: false} {
		var clock nodeClock
		clock.measure(1000, 0, 2*ms)
		clock.measure(11_300+jumpMS, 10_000*ms, 10_400*ms)
		equal(t, clock.tooVague(11_400*ms, 10_400*ms), !sharp)
		equal(t, clock.noLaterThan(10_300*ms) <= 11_300+jumpMS, true)
	}
}

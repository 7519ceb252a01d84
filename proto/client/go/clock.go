// SPDX-License-Identifier: Apache-2.0

package shoal

// This file has the client's own clock, what it knows about the cluster's, and the request ids that
// carry that time.

import (
	"encoding/binary"
	"time"
)

// A moment is a time on the monotonic clock. 0 lies long in the past.
type moment = time.Duration

const never moment = 1 << 62

var started = time.Now()

func now() moment { return time.Since(started) + 1000*time.Hour }

func ceilMS(d time.Duration) int64 {
	if d%time.Millisecond > 0 {
		return d.Milliseconds() + 1
	}
	return d.Milliseconds()
}

func least[T ~int | ~int64](a, b T) T {
	if a < b {
		return a
	}
	return b
}

func most[T ~int | ~int64](a, b T) T {
	if a > b {
		return a
	}
	return b
}

// random is SplitMix64, which begins at a random state. It is not for secrets.
func (c *Client) random() uint64 {
	z := c.chance.Add(0x9e3779b97f4a7c15)
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

func (c *Client) randomUpTo(d time.Duration) time.Duration {
	return time.Duration(c.random() % uint64(d+1))
}

// backoff returns a pause that is random and grows with each round, so that contenders fall out of
// step.
func (c *Client) backoff(round int) time.Duration {
	return c.randomUpTo(least(4*time.Millisecond<<least(round, 6), 250*time.Millisecond))
}

const (
	clockAgeMax   = 10 * time.Second
	clockErrorMax = 250 * time.Millisecond
	clockSharpMax = 50 * time.Millisecond
	idAheadMaxMS  = 1000
)

// A nodeClock says that a node's monotonic clock showed ms at some moment between asked and
// answered (client-protocol.md, "Deadlines").
type nodeClock struct {
	known, doubted  bool
	ms              int64
	asked, answered moment
	measuredAt      moment
}

// measure takes a new reading of the node's clock. A reading that has waited in a queue is imprecise,
// and would make each write ask for another. So measure narrows it with the previous reading, if the
// two agree within a drift of 0.1 %.
func (n *nodeClock) measure(ms int64, asked, answered moment) {
	last := *n
	*n = nodeClock{known: true, ms: ms, asked: asked, answered: answered, measuredAt: asked}
	passed := time.Duration(ms-last.ms) * time.Millisecond
	drift := passed/1000 + time.Millisecond
	from, to := most(asked, last.asked+passed-drift), least(answered, last.answered+passed+drift)
	if last.known && !last.doubted && answered-asked > clockSharpMax && passed >= 0 && from <= to {
		n.asked, n.answered = from, to
	}
}

func (n *nodeClock) tooVague(deadline, now moment) bool {
	return n.known && (n.doubted || now > n.measuredAt+clockAgeMax ||
		n.answered-n.asked > least((deadline-now)/4, clockErrorMax))
}

// mayHavePassed reports whether the deadline, as converted by noLaterThan, may have passed on the
// node's clock.
func (n *nodeClock) mayHavePassed(deadline, now moment) bool {
	return now+(n.answered-n.asked)+2*time.Millisecond >= deadline
}

// noLaterThan and noEarlierThan convert a moment to the node's clock.
func (n *nodeClock) noLaterThan(t moment) int64   { return most(n.ms-ceilMS(n.answered-t), 1) }
func (n *nodeClock) noEarlierThan(t moment) int64 { return most(n.ms+ceilMS(t-n.asked)+1, 1) }

// A caller is a sequence of register writes with growing ids, of which one is under way at a time.
// A register remembers only its latest callers, so a client uses as few as it can.
type caller struct {
	name uint64
	last int64 // 48 bits of Unix milliseconds, and a serial number of 16 bits
}

func (w *caller) isAheadOf(unixMS int64) bool { return w.last>>16 > unixMS+idAheadMaxMS }

func (w *caller) nextID(unixMS int64) (id [16]byte) {
	w.last = most(w.last+1, unixMS<<16)
	binary.BigEndian.PutUint64(id[:], uint64(w.last))
	binary.BigEndian.PutUint64(id[8:], w.name)
	return id
}

// clusterTime is kept as offsets from the monotonic clock, so that it stays right when somebody
// corrects the wall clock.
type clusterTime struct {
	known, hasFloor  bool
	offsetMS         int64
	floorMS          int64 // a register has asked for ids above this offset
	idleCallers      []*caller
	lastWriteWinsMin int64 // the timestamp, in microseconds, that the next write with LWW must exceed
}

// follow corrects the estimate of the cluster's time only as far as is needed to agree with a node's
// answer. So a slow answer changes nothing.
func (t *clusterTime) follow(unixMS int64, asked, answered moment) {
	if unixMS <= 0 || unixMS >= 1<<46 {
		return
	}
	low, high := unixMS-ceilMS(answered), unixMS+1-asked.Milliseconds()
	if !t.known {
		t.known, t.offsetMS = true, low
	}
	t.offsetMS = least(most(t.offsetMS, low), high)
}

func (t *clusterTime) unixMS(now moment) int64 {
	if !t.known {
		return time.Now().UnixMilli()
	}
	return t.offsetMS + now.Milliseconds()
}

// noteStale makes the times of later register ids exceed afterMS.
func (t *clusterTime) noteStale(afterMS int64, now moment) {
	if floor := least(afterMS, 1<<46) + 1 - now.Milliseconds(); !t.hasFloor || floor > t.floorMS {
		t.hasFloor, t.floorMS = true, floor
	}
}

// newID returns the id for a plain write. c.mu is held.
func (c *Client) newID(now moment) (id [16]byte) {
	binary.BigEndian.PutUint64(id[:], uint64(c.time.unixMS(now))<<16|c.random()&0xffff)
	binary.BigEndian.PutUint64(id[8:], c.random())
	return id
}

// newRegisterID returns the id for a register's write. The request keeps its caller until it calls
// releaseCaller. c.mu is held.
func (r *request) newRegisterID(now moment) [16]byte {
	t := &r.client.time
	unixMS := t.unixMS(now)
	if t.hasFloor {
		unixMS = most(unixMS, t.floorMS+now.Milliseconds())
	}
	if last := len(t.idleCallers) - 1; r.caller == nil && last >= 0 {
		r.caller, t.idleCallers = t.idleCallers[last], t.idleCallers[:last]
		if r.caller.isAheadOf(unixMS) { // A clock was set back, and nodes would refuse its ids.
			r.caller = nil
		}
	}
	if r.caller == nil {
		r.caller = &caller{name: r.client.random()}
	}
	return r.caller.nextID(unixMS)
}

func (r *request) releaseCaller() {
	if c := r.client; r.caller != nil {
		c.mu.Lock()
		c.time.idleCallers, r.caller = append(c.time.idleCallers, r.caller), nil
		c.mu.Unlock()
	}
}

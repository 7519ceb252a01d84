// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"
)

const (
	lockTTLMin  = 100 * time.Millisecond
	expiriesMax = 3 // how often a newly taken lock may expire before its first renewal arrives
)

// A Lock is a lease on a register. The client renews it in the background until Unlock. If the
// program dies, the lock expires after its ttl.
//
// A lock can be lost, for example while the program is paused or cut off. So do the protected work
// with [Lock.Context], and let other systems check [Lock.Token]. For writes of registers, see [Lock.Holder].
type Lock struct {
	registers *Registers
	key       string
	holder    []byte // unique, so that a get tells whether the register is still this lock's
	ttl       time.Duration
	token     uint64
	ctx       context.Context
	end       func(cause error)
	renewed   chan struct{} // closed when the renewal has ended

	// These belong to the call that takes the lock, then to the renewal, and then to the release.
	version   uint64   // 0 if it is unknown
	unsettled *request // the last put that has failed, but may be stored
	trace     *trace

	unlocking sync.Mutex
	releasing *errand // the latest release that Unlock has begun
	mayBeFree bool    // an earlier release may have freed the lock already

	mu    sync.Mutex
	sent  time.Time // when the last put or touch that has succeeded was begun
	ended bool      // by Unlock
	loss  *Error
}

// Lock takes the lock of this name. While somebody else holds it, Lock waits until ctx ends, also
// through outages. Once Lock has returned, ctx has no effect on the lock.
//
// ttl is how long the lock outlives a holder that has died. It must be at least 100 ms, and should
// be several seconds, so that a renewal has time to get past a failed node.
func (g *Registers) Lock(ctx context.Context, key string, ttl time.Duration) (*Lock, error) {
	return g.lock(ctx, "Registers.Lock", key, ttl, true)
}

// TryLock is like [Registers.Lock], but fails with [ErrConflict] if somebody else holds the lock.
func (g *Registers) TryLock(ctx context.Context, key string, ttl time.Duration) (*Lock, error) {
	return g.lock(ctx, "Registers.TryLock", key, ttl, false)
}

func (g *Registers) lock(ctx context.Context, call, key string, ttl time.Duration, waits bool) (*Lock, error) {
	r, err := g.keyRequest(ctx, call, key, nil, forAll)
	if err == nil && ttl < lockTTLMin {
		err = badRequest("the ttl of a lock must be at least %v, not %v", lockTTLMin, ttl)
	}
	if fault := TTL(ttl).fault; err == nil && fault != "" {
		err = badRequest("the ttl of a lock %s", fault)
	}
	if err != nil {
		return nil, r.finish(err)
	}
	host, _ := os.Hostname()
	l := &Lock{registers: g, key: key, ttl: ttl, renewed: make(chan struct{}), trace: r.trace,
		holder: []byte(fmt.Sprintf("%s %d %016x", host, os.Getpid(), g.client.random()))}
	if err = l.takeUnlessClosed(ctx, waits); err != nil {
		return nil, r.finish(err)
	}
	return l, r.finish(nil)
}

// takeUnlessClosed lets Close end the attempt early, so that it can still free what it has taken.
func (l *Lock) takeUnlessClosed(callers context.Context, waits bool) *Error {
	c := l.registers.client
	ctx, cancel := context.WithCancel(callers)
	defer cancel()
	c.mu.Lock()
	if c.closing {
		c.mu.Unlock()
		return closedError()
	}
	defer c.endErrand(c.beginErrand(cancel))
	c.mu.Unlock()
	err := l.takeInTurn(ctx, waits)
	c.mu.Lock()
	closing := c.closing
	if err == nil && !closing {
		l.unsettled, l.trace = nil, nil
		l.ctx, l.end = withCancelCause(context.Background())
		c.spawn(l.renew)
	}
	c.mu.Unlock()
	if err == nil && closing {
		l.release()
		return closedError().applying(true)
	} else if closing && callers.Err() == nil {
		return closedError().applying(err.MayApply)
	}
	return err
}

func (l *Lock) takeInTurn(ctx context.Context, waits bool) *Error {
	if waits { // Only the first of a client's waiters asks the nodes.
		turn := l.registers.client.join(lineName{toLock, l.registers.bucket, l.key}, untimed)
		defer turn.leave(true)
		if err := turn.await(ctx, never, never/2); err != nil {
			return l.explain(err, "was still awaited by an earlier call of this client")
		}
	}
	return l.compete(ctx, waits)
}

func (l *Lock) compete(ctx context.Context, waits bool) *Error {
	c, foundHeld, inDoubt, expiries := l.registers.client, false, false, 0
	fail := func(err *Error) *Error {
		if foundHeld {
			err = l.explain(err, "was held by somebody else")
		}
		if inDoubt { // Others should not have to wait for the ttl.
			l.release()
		}
		return err.applying(inDoubt)
	}
	for round := 0; ; round++ {
		stored, err := l.try(ctx)
		if err == nil {
			return nil
		}
		if err.Code != "conflict" {
			inDoubt = inDoubt || stored || err.MayApply
			if !foundHeld || !err.temporary() || ctx.Err() != nil {
				return fail(err)
			}
		} else if stored {
			if expiries++; expiries == expiriesMax || !waits {
				return newError("timeout", "%s expired before it could be renewed: its ttl is too short for "+
					"the time that a request takes", l.title())
			}
		} else if !waits {
			return &Error{Code: "conflict", Message: l.title() + " is held", Details: err.Details}
		} else {
			if foundHeld = true; inDoubt { // The holder may be an attempt that has failed.
				release := l.release()
				if err := release.await(ctx); err != nil {
					return l.explain(err, "was held by somebody else").applying(true)
				}
				inDoubt = release.err != nil && release.err.Code != "conflict"
			}
			if held, _ := err.Details["version"].(int64); l.awaitRelease(ctx, held) {
				continue
			}
		}
		if err := c.sleep(ctx, c.backoff(round)); err != nil {
			return fail(err)
		}
	}
}

// explain adds to the error that has ended a wait why the lock could not be taken until then.
func (l *Lock) explain(err *Error, state string) *Error {
	copied := *err
	copied.Message = l.title() + " " + state + ": " + err.Message
	return &copied
}

// try also reports whether its put was stored.
func (l *Lock) try(ctx context.Context) (stored bool, err *Error) {
	r := l.request(ctx)
	r.value, r.urgent, l.sent = l.holder, false, time.Now()
	r.options.put(optIfAbsent, 1)
	r.options.put(optTTL, ceilMS(l.ttl))
	if l.version, err = r.writeRegister(methodRegPut); err != nil {
		if err.MayApply {
			l.unsettled = r
		}
		return false, err
	}
	if l.token = l.version; l.age() > l.ttl/3 { // A failover has taken much of the ttl.
		err = l.write(ctx, methodRegTouch)
	}
	return true, err
}

// awaitRelease returns true when the lock is free, and false if it cannot be watched.
func (l *Lock) awaitRelease(ctx context.Context, version int64) bool {
	w := watcher{first: l.request(ctx), method: methodRegGet}
	w.first.options.put(optVersion, version)
	for version != 0 {
		_, answer, err := w.next()
		if err != nil {
			return false
		}
		if answer.get("version").int() == 0 {
			return true
		}
	}
	return false
}

func (l *Lock) request(ctx context.Context) *request {
	r, _ := l.registers.keyRequest(ctx, "Registers.Lock", l.key, nil, forAll)
	r.urgent, r.trace = true, l.trace
	return r
}

// write renews or frees the lock. It fails with a conflict if the lock is no longer this one.
func (l *Lock) write(ctx context.Context, m *method) *Error {
	for {
		r, sent := l.request(ctx), time.Now()
		if r.options.put(optIfMatch, int64(l.version)); m == methodRegTouch {
			r.options.put(optTTL, ceilMS(l.ttl))
		}
		version, err := r.writeRegister(m)
		if err == nil {
			l.mu.Lock()
			l.version, l.sent = version, sent
			l.mu.Unlock()
		}
		if err == nil || err.Code != "conflict" {
			return err
		}
		// A renewal whose answer was lost may have raised the version.
		if ours, failure := l.isOurs(ctx); failure != nil {
			return failure
		} else if !ours {
			return err
		}
	}
}

func (l *Lock) isOurs(ctx context.Context) (bool, *Error) {
	seen, err := l.request(ctx).getRegister()
	if err != nil || string(seen.Value) != string(l.holder) {
		return false, err
	}
	l.version = seen.Version
	return true, nil
}

// age also asks the wall clock, because the monotonic one stands still while a machine is suspended.
func (l *Lock) age() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return most(time.Since(l.sent), time.Since(l.sent.Round(0)))
}

// left is the time until the lock counts as lost. The last tenth of the ttl allows for clocks that
// run at different speeds.
func (l *Lock) left() time.Duration { return l.ttl - l.ttl/10 - l.age() }

func (l *Lock) renew() {
	defer close(l.renewed)
	c := l.registers.client
	for round := 0; l.Err() == nil && l.ctx.Err() == nil; {
		if pause := l.ttl/3 - l.age(); pause > 0 {
			round = 0
			c.sleep(l.ctx, least(pause, tickEvery))
			continue
		}
		ctx, cancel := context.WithTimeout(l.ctx, l.left())
		if err := l.write(ctx, methodRegTouch); err != nil && err.Code == "conflict" {
			l.lose("it has expired, or somebody has changed it")
		} else if err != nil {
			round++
			c.sleep(ctx, c.backoff(round))
		}
		cancel()
	}
}

func (l *Lock) title() string { return fmt.Sprintf("the lock %q in %q", l.key, l.registers.bucket) }

func (l *Lock) lostError(reason string) *Error {
	return newError("lock_lost", "%s is lost: %s", l.title(), reason)
}

func (l *Lock) lose(reason string) {
	l.mu.Lock()
	if l.loss == nil && !l.ended {
		l.loss = l.lostError(reason)
		l.registers.client.logf("%s", l.loss.Message)
	}
	cause := l.loss.orNil()
	l.mu.Unlock()
	l.end(cause)
}

// Token returns the fencing token, which is higher for each new holder of the lock. A system that
// refuses tokens below the highest that it has seen is safe from a holder that has lost the lock.
func (l *Lock) Token() uint64 { return l.token }

// Holder returns the value that the lock's register has for as long as this Lock holds it. No other Lock
// has the same one.
//
// To write registers only while you hold the lock, also name the lock's register in [Client.Transact], and
// let the plan compare its value with Holder. The commit then cannot succeed after the lock has been lost.
func (l *Lock) Holder() []byte { return append([]byte(nil), l.holder...) }

// Context returns a context that is canceled when the lock is lost or unlocked. Without a renewal,
// that happens before the nodes let anybody else have the lock. After a loss, the context's cause
// matches [ErrLockLost].
func (l *Lock) Context() context.Context { return l.ctx }

// Err returns an error that matches [ErrLockLost] if the lock was lost, and otherwise nil. It looks
// at the clock itself, so it is right even directly after a pause of the program.
func (l *Lock) Err() error {
	if l.registers.client.life.Err() != nil {
		l.lose("the client is closed")
	} else if l.left() <= 0 {
		l.lose("it was not renewed in time")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.loss.orNil()
}

// Unlock frees the lock. It returns [ErrLockLost] if the lock was lost before, which means that the
// work may not have been protected. Calling Unlock again does no harm.
//
// ctx limits only how long Unlock waits. If ctx has ended, the client frees the lock in the background,
// and [Client.Close] waits for that. If the nodes cannot be reached, the lock expires by itself.
func (l *Lock) Unlock(ctx context.Context) error {
	r, _ := l.registers.keyRequest(ctx, "Lock.Unlock", l.key, nil, forAll)
	wasAlive := ctx.Err() == nil
	release, mayBeFree := l.beginUnlock(r.trace)
	if wasAlive && ctx.Err() == context.Canceled { // The caller's context is derived from the lock's.
		ctx = context.Background()
	}
	err := release.await(ctx)
	if err != nil {
		err = err.applying(true)
	} else {
		err = release.err
	}
	l.mu.Lock()
	if err != nil && err.Code == "conflict" {
		if err = nil; l.loss == nil && !mayBeFree {
			l.loss = l.lostError("it has expired, or somebody has changed it")
		}
	}
	if l.loss != nil {
		err = l.loss
	}
	l.mu.Unlock()
	return r.finish(err)
}

// beginUnlock ends the renewal, and begins a release unless one is under way or has had its answer.
func (l *Lock) beginUnlock(its *trace) (_ *errand, mayBeFree bool) {
	l.unlocking.Lock()
	defer l.unlocking.Unlock()
	l.Err()
	l.mu.Lock()
	l.ended = true
	l.mu.Unlock()
	l.end(nil)
	<-l.renewed
	if last := l.releasing; last == nil || last.isDone() && last.err != nil && last.err.Code != "conflict" {
		l.mayBeFree, l.trace = last != nil, its
		l.releasing = l.release()
	}
	return l.releasing, l.mayBeFree
}

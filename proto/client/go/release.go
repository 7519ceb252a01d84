// SPDX-License-Identifier: Apache-2.0

package shoal

// This file has the one way in which a lock is freed: after Unlock, and after an attempt to lock that
// has failed. It runs apart from the caller's context, which has usually ended when a program stops.

import (
	"context"
	"time"
)

// closeWaitsMax is enough for a release to get past a node that has failed.
const closeWaitsMax = 2 * time.Second

// An errand is work on a lock for which Close waits.
type errand struct {
	hurry func() // Close calls it first; it may be nil
	done  chan struct{}
	err   *Error // of a release; it is set before done is closed
}

// beginErrand must be followed by endErrand. c.mu is held.
func (c *Client) beginErrand(hurry func()) *errand {
	e := &errand{hurry: hurry, done: make(chan struct{})}
	c.errands[e] = true
	return e
}

func (c *Client) endErrand(e *errand) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.errands, e)
	close(e.done)
}

// awaitErrands waits for the errands, and unlocks c.mu meanwhile. An attempt to lock may begin a
// release when its hurry function is called.
func (c *Client) awaitErrands() {
	c.closing = true
	for e := range c.errands {
		if e.hurry != nil {
			e.hurry()
		}
	}
	for until := now() + closeWaitsMax; len(c.errands) > 0 && !c.closed && now() < until; {
		var next *errand
		for next = range c.errands {
			break
		}
		c.mu.Unlock()
		c.wait(context.Background(), next.done, until)
		c.mu.Lock()
	}
}

// release begins to free the lock. Until it is done, nobody else may use l.version and l.unsettled.
func (l *Lock) release() *errand {
	c := l.registers.client
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		e := &errand{done: make(chan struct{}), err: closedError()}
		close(e.done)
		return e
	}
	e := c.beginErrand(nil)
	c.spawn(func() {
		defer c.endErrand(e)
		ctx, cancel := context.WithTimeout(c.life, l.request(c.life).timeout())
		defer cancel()
		e.err = l.free(ctx)
	})
	return e
}

// free fails with a conflict if the lock is not this one.
func (l *Lock) free(ctx context.Context) *Error {
	if put := l.unsettled; put != nil {
		// The put may still be on its way, and be stored after a get has found nothing. A repeat with
		// the same id settles it, because a register applies an id at most once.
		l.unsettled, put.ctx, put.urgent = nil, ctx, true
		put.options.put(optRetry, 1)
		put.start()
		l.version, _ = put.writeRegister(methodRegPut)
	}
	if l.version == 0 {
		if ours, err := l.isOurs(ctx); err != nil {
			return err
		} else if !ours {
			return newError("conflict", "%s is not this client's", l.title())
		}
	}
	return l.write(ctx, methodRegDelete)
}

// await returns the error of ctx if that ends first, and the errand then goes on.
func (e *errand) await(ctx context.Context) *Error {
	select {
	case <-e.done:
	case <-ctx.Done():
	}
	if e.isDone() {
		return nil
	}
	return contextError(ctx)
}

func (e *errand) isDone() bool {
	select {
	case <-e.done:
		return true
	default:
		return false
	}
}

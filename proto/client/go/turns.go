// SPDX-License-Identifier: Apache-2.0

package shoal

// This file lets the goroutines of one client take turns at a key, so that they do not undo each
// other's attempts. A turn only saves requests: the nodes still decide every conflict.

import (
	"context"
	"sync"
	"time"
)

const turnStall = time.Second

type lineName struct{ purpose, bucket, key string }

type line struct {
	places  chan struct{} // has an element for each goroutine whose turn it is
	members int
	movedAt moment // when a turn last ended well
}

type lines struct {
	mu     sync.Mutex
	byName map[lineName]*line
}

// A turn is a goroutine's place in a line. It must be left.
type turn struct {
	client *Client
	name   lineName
	line   *line
	held   bool
}

// join enters a line in which width goroutines may have their turn at once.
func (c *Client) join(name lineName, width int) turn {
	all := &c.lines
	all.mu.Lock()
	defer all.mu.Unlock()
	l := all.byName[name]
	if l == nil {
		if l = (&line{places: make(chan struct{}, width), movedAt: now()}); all.byName == nil {
			all.byName = map[lineName]*line{}
		}
		all.byName[name] = l
	}
	l.members++
	return turn{client: c, name: name, line: l}
}

// await waits for the turn. It returns without one when until comes, or when no turn has ended well
// for the time stall. In an outage, each goroutine would otherwise wait for the failures of all
// before it, and a nested call would wait for itself.
func (t *turn) await(ctx context.Context, until moment, stall time.Duration) *Error {
	for {
		select {
		case t.line.places <- struct{}{}:
			t.held = true
			return nil
		default:
		}
		t.client.lines.mu.Lock()
		left := least(until, t.line.movedAt+stall) - now()
		t.client.lines.mu.Unlock()
		if left <= 0 {
			return nil
		}
		if err := t.queue(ctx, left); err != nil || t.held {
			return err
		}
	}
}

func (t *turn) queue(ctx context.Context, limit time.Duration) *Error {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case t.line.places <- struct{}{}:
		t.held = true
	case <-timer.C:
	case <-ctx.Done():
		return contextError(ctx.Err())
	case <-t.client.life.Done():
		return closedError()
	}
	return nil
}

func (t *turn) leave(endedWell bool) {
	all := &t.client.lines
	all.mu.Lock()
	defer all.mu.Unlock()
	if endedWell {
		t.line.movedAt = now()
	}
	if t.held {
		<-t.line.places
	}
	if t.line.members--; t.line.members == 0 {
		delete(all.byName, t.name)
	}
}

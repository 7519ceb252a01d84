// SPDX-License-Identifier: Apache-2.0

package shoal

// This file lets the goroutines of one client take turns at a key. A turn only saves requests: the
// nodes still decide every conflict. Overwrites and deletes have lines of their own (write_order.go).

import (
	"context"
	"sync"
	"time"
)

const (
	turnStall = time.Second

	// Each concurrent write of a register needs a caller, whose outcome the register must remember.
	registerWritesMax = 64
)

type purpose int

const (
	toUpdate purpose = iota
	toModify
	toLock
	toWriteRegister
)

type lineName struct {
	purpose     purpose
	bucket, key string
}

// A keyLine exists while it has members. lines.mu guards what it adds to a line.
type keyLine struct {
	line
	members int
	movedAt moment // when a turn last ended well
}

type lines struct {
	mu     sync.Mutex
	byName map[lineName]*keyLine
}

// A turn is a goroutine's place in the line of a key. It must be left.
type turn struct {
	client *Client
	name   lineName
	line   *keyLine // nil before it has joined and after it has left
	place  *place   // nil if it has had its turn at once
}

func (c *Client) join(name lineName, t term) turn {
	all := &c.lines
	all.mu.Lock()
	defer all.mu.Unlock()
	l := all.byName[name]
	if l == nil {
		l = &keyLine{line: line{width: 1}, movedAt: now()}
		if name.purpose == toWriteRegister {
			l.width = registerWritesMax
		}
		if all.byName == nil {
			all.byName = map[lineName]*keyLine{}
		}
		all.byName[name] = l
	}
	l.members++
	return turn{client: c, name: name, line: l, place: l.join(1, t)}
}

// await waits for the turn. It returns without the turn at the moment until, or if no turn has
// succeeded for the duration stall. In an outage, each goroutine would otherwise wait for the failures
// of all before it, and a nested call would wait for itself.
func (t *turn) await(ctx context.Context, until moment, stall time.Duration) *Error {
	for t.place != nil {
		t.client.lines.mu.Lock()
		limit := least(until, t.line.movedAt+stall)
		t.client.lines.mu.Unlock()
		if now() >= limit {
			t.place.giveUp()
			return nil
		}
		if passed, err := t.place.await(ctx, t.client, limit); passed || err != nil {
			return err
		}
	}
	return nil
}

// awaitTurn fails if the request's time is over before its turn.
func (r *request) awaitTurn(t *turn) *Error {
	if t.place == nil {
		return nil
	}
	return r.awaitPlace(t.place)
}

// leave does nothing for a turn that is in no line.
func (t *turn) leave(endedWell bool) {
	if t.line == nil {
		return
	}
	all := &t.client.lines
	all.mu.Lock()
	defer all.mu.Unlock()
	if t.line.members--; t.line.members == 0 {
		delete(all.byName, t.name)
	} else {
		if endedWell {
			t.line.movedAt = now()
		}
		if t.place == nil {
			t.line.leave(1)
		} else {
			t.place.giveUp()
		}
	}
	t.line = nil
}

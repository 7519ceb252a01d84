// SPDX-License-Identifier: Apache-2.0

//go:build go1.23

package tests

import (
	"context"
	"errors"
	"testing"
	"time"

	"shoal.invalid/shoal"
)

func TestRange(t *testing.T) {
	b, keys := bucket(t), ""
	must(b.PutMany(ctx, []shoal.Item{{Key: "a"}, {Key: "b"}, {Key: "c"}}))
	for entry, err := range b.Scan(ctx).All() {
		if keys += must(entry, err).Key; entry.Key == "b" {
			break
		}
	}
	same(t, keys, "ab")
}

func TestErrorsKeepTheCauseOfTheirContext(t *testing.T) {
	g, shutdown := registers(t), errors.New("the server shuts down")
	lock := must(g.Lock(ctx, "k", 3*time.Second))
	conflict := failure(g.TryLock(ctx, "k", time.Minute))
	for cause, matches := range map[error]bool{shutdown: true, conflict: false} {
		canceled, cancel := context.WithCancelCause(ctx)
		cancel(cause)
		err := failure(g.Get(canceled, "k"))
		is(t, err, context.Canceled)
		same(t, []bool{errors.Is(err, cause), errors.Is(err, shoal.ErrConflict)}, []bool{matches, false})
	}
	for _, limit := range []time.Duration{0, time.Microsecond, 50 * time.Millisecond} {
		brief, cancel := context.WithTimeoutCause(ctx, limit, shutdown)
		err := failure(g.Lock(brief, "k", time.Minute))
		cancel()
		is(t, err, context.DeadlineExceeded)
		is(t, err, shutdown)
	}
	must(g.Put(ctx, "k", []byte("somebody else")))
	<-lock.Context().Done()
	is(t, context.Cause(lock.Context()), shoal.ErrLockLost)
	is(t, failure(g.Get(lock.Context(), "k")), shoal.ErrLockLost)
}

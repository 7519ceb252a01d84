// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"context"
	"errors"
	"testing"
	"time"
)

// A stalled node may store the put of an attempt after the attempt has ended, by its context or by Close.
func TestAnAttemptToLockThatHasEndedIsSettledAndFreed(t *testing.T) {
	for _, want := range []error{context.Canceled, ErrClosed} {
		calls := make(chan heard, 8)
		c := startMock(t, nil, func(call heard) { calls <- call })
		ctx, cancel := context.WithCancel(background)
		defer cancel()
		failed := make(chan error)
		go func() {
			_, err := c.Registers("b").Lock(ctx, "k", time.Hour)
			failed <- err
		}()
		put := <-calls
		if want == ErrClosed {
			go c.Close()
		} else {
			cancel()
		}
		err := <-failed
		equal(t, []bool{errors.Is(err, want), errors.Is(err, ErrMayApply)}, []bool{true, true})
		repeat := <-calls
		if !repeat.option("retry").bool() || repeat.option("request_id").text() != put.option("request_id").text() {
			t.Fatalf("the release begins with a %s that does not repeat the put", repeat.method)
		}
		repeat.answer(anyResult)
		freeing := <-calls
		equal(t, []any{freeing.method, freeing.option("if_match").int()}, []any{"register_delete", int64(1)})
		freeing.answer(anyResult)
	}
}

func TestCloseWaitsOnlyBrieflyForARelease(t *testing.T) {
	c := startMock(t, nil, func(call heard) {
		if call.method != "register_delete" {
			call.answer(anyResult)
		}
	})
	lock, err := c.Registers("b").Lock(background, "k", time.Hour)
	equal(t, err, nil)
	ended, cancel := context.WithCancel(background)
	cancel()
	equal(t, errors.Is(lock.Unlock(ended), context.Canceled), true)
	c.Close()
	equal(t, errors.Is(lock.releasing.err, ErrTimeout), false) // Close has not waited for the minute.
	equal(t, errors.Is(lock.Unlock(background), ErrClosed), true)
}

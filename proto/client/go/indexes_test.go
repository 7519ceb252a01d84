// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
)

func TestADeclarationThatEndsUndecidedMayStillApply(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var rounds atomic.Int32
	c := startMock(t, nil, func(call heard) {
		if rounds.Add(1) == 3 {
			cancel()
		}
		call.answer("\x81\xa8declared\xc2")
	})
	if err := c.DeclareIndex(ctx, "b", "f"); !errors.Is(err, context.Canceled) || !errors.Is(err, ErrMayApply) {
		t.Errorf("got the error %v after %d rounds", err, rounds.Load())
	}
}

func TestAWaitForABuildDoesNotNarrowTheWindow(t *testing.T) {
	err := &Error{Code: "timeout", Details: map[string]any{"reason": "building"}}
	if end, _ := endingOf(err); end != endAnswered {
		t.Errorf("got the ending %v", end)
	}
}

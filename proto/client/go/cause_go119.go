// SPDX-License-Identifier: Apache-2.0

//go:build !go1.20

package shoal

// Contexts have causes only since Go 1.20.

import "context"

func causeOf(ctx context.Context) error { return ctx.Err() }

func withCancelCause(parent context.Context) (context.Context, func(error)) {
	ctx, cancel := context.WithCancel(parent)
	return ctx, func(error) { cancel() }
}

// SPDX-License-Identifier: Apache-2.0

//go:build go1.20

package shoal

import "context"

func causeOf(ctx context.Context) error { return context.Cause(ctx) }

func withCancelCause(parent context.Context) (context.Context, func(error)) {
	return context.WithCancelCause(parent)
}

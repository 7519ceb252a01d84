// SPDX-License-Identifier: Apache-2.0

//go:build !linux && !darwin

package shoal

import "syscall"

// limitUnsent does nothing, because this system has no TCP_NOTSENT_LOWAT.
func limitUnsent(_, _ string, _ syscall.RawConn) error { return nil }

// SPDX-License-Identifier: Apache-2.0

//go:build linux || darwin

package shoal

import (
	"runtime"
	"syscall"
)

// limitUnsent sets TCP_NOTSENT_LOWAT, because the system would otherwise take megabytes that a slow
// link needs seconds for. The connection works without it, so a failure is ignored.
func limitUnsent(_, _ string, socket syscall.RawConn) error {
	option := 25
	if runtime.GOOS == "darwin" || runtime.GOOS == "ios" {
		option = 0x201
	}
	return socket.Control(func(fd uintptr) {
		syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, option, roomBytes)
	})
}

// SPDX-License-Identifier: Apache-2.0

package shoal

// This file writes to a connection. Bytes that are encoded must all be sent, so only a few are encoded
// ahead of the link. The other calls wait for room, where they can still end without having been sent,
// and where pings and the renewals of locks pass them.

import (
	"runtime"
	"time"
)

const (
	roomBytes    = 64 << 10 // the limit for encoded calls, and also for unsent bytes in the socket
	directBytes  = 2 << 10  // this many bytes always fit into the empty buffer of a socket
	callBytes    = 128      // the approximate size of a call without its key, value and context
	blockedAfter = 5 * time.Millisecond
)

// errMoved says that a call has lost its connection before it was sent, so it has made no attempt.
var errMoved = &Error{Code: "unreachable"}

// takeRoom returns the weight that the attempt has in k.room. It unlocks c.mu while it waits.
func (r *request) takeRoom(k *conn) (weight int, waited bool, err *Error) {
	weight = callBytes + len(r.key) + len(r.value) + len(r.more) + len(r.options.context)
	if r.urgent || len(k.calls) == 0 && weight <= directBytes {
		return 0, false, nil
	}
	p := k.room.join(weight, r.term)
	if p == nil {
		return weight, false, nil
	}
	if err = r.awaitPlaceAt(k, p); err != nil {
		return 0, true, err
	}
	return weight, true, nil
}

// flush has the output written, and unlocks k.outputMu. If the node has answered everything else,
// a small message cannot block, so the caller writes it and saves a switch of goroutines.
func (k *conn) flush(alone bool) {
	if k.writing {
		k.outputMu.Unlock()
		return
	}
	if k.writing = true; !alone || len(k.output) > directBytes {
		k.outputMu.Unlock()
		signal(k.wakeWriter)
	} else if k.writeOnce() {
		signal(k.wakeWriter)
	}
}

// writeOnce writes the output, and unlocks k.outputMu. It reports whether more has come meanwhile.
func (k *conn) writeOnce() (more bool) {
	data, weight := k.output, k.outputWeight
	k.output, k.outputWeight, k.spare = k.spare[:0], 0, nil
	k.outputMu.Unlock()
	var err error
	if len(data) < bulkBytes {
		_, err = k.socket.Write(data)
	} else {
		err = k.writeBulk(data)
	}
	if err != nil {
		return false // Reading fails too, and may find the cause, such as an alert of TLS.
	}
	if weight > 0 {
		k.room.leave(weight)
	}
	k.outputMu.Lock()
	if cap(data) <= keptBytesMax {
		k.spare = data
	}
	more = len(k.output) > 0
	k.writing = more
	k.outputMu.Unlock()
	return more
}

// writeBulk writes in pieces, so that a node behind a slow link does not look silent or slow while it
// receives a large value. Only a piece whose write had to wait shows that the node is receiving. Any
// other piece has merely filled a buffer.
func (k *conn) writeBulk(data []byte) error {
	c := k.client
	c.mu.Lock()
	k.moved(len(data), now())
	c.mu.Unlock()
	for len(data) > 0 {
		began := now()
		size, err := k.socket.Write(data[:least(len(data), roomBytes)])
		if err != nil {
			return err
		}
		if data = data[size:]; now() > began+blockedAfter {
			c.mu.Lock()
			k.silentTicks, k.busyUntil = 0, most(k.busyUntil, now()+pingTicks*tickEvery)
			c.mu.Unlock()
		}
	}
	return nil
}

func (k *conn) write() {
	for {
		select {
		case <-k.life.Done():
			return
		case <-k.wakeWriter:
		}
		for more := true; more; more = k.writeOnce() {
			runtime.Gosched() // Goroutines that are about to send can then share the system call.
			k.outputMu.Lock()
		}
	}
}

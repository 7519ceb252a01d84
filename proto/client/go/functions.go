// SPDX-License-Identifier: Apache-2.0

package shoal

// This file has what the calls share that change values with a program's function: Update, Modify and Transact.

import (
	"bytes"
	"runtime"
	"sync"
)

// checkResult refuses nil, which a function is likely to return when it finds nothing to change.
func checkResult(call string, result []byte) *Error {
	if result == nil {
		return badRequest("the function of %s has returned nil, nil; return []byte{} for an empty value, or an "+
			"error to change nothing", call)
	}
	return checkValue(result)
}

// chooseExpiry leaves only the one option that decides the new value's expiry, if it needs any. There is no
// default for a value that expires: a session should keep its expiry, but a confirmed reservation must lose it.
func (o *options) chooseExpiry(call string, exists, expires bool) *Error {
	switch {
	case o.has(optKeepTTL) && (exists || !o.has(optTTL)):
		o.remove(optTTL)
	case o.has(optTTL):
		o.remove(optKeepTTL)
	case expires:
		return badRequest("the value expires, so tell %s what becomes of that expiry: pass KeepTTL() to keep it, "+
			"TTL(0) to remove it, or a new TTL", call)
	}
	return nil
}

// lifetimes is what a get tells of its values if it names head as false. A node before 1.0 tells nothing.
type lifetimes struct {
	leftMS       []int64 // 0 for a value that never expires
	bucketHasTTL bool
	at           moment
}

func (p *parser) lifetimes(answer value) lifetimes {
	told := lifetimes{bucketHasTTL: answer.get("default_ttl_ms") != nil, at: now()}
	if ttls := answer.get("ttls_ms"); ttls != nil {
		p.each(ttls, func(ttl value) { told.leftMS = append(told.leftMS, p.int(ttl)) })
	}
	return told
}

// chooseExpiryOfUpdate names the time that is left, because nodes cannot keep the expiry of a plain key. The
// new value holds the data of all siblings, and so lives as long as the last of them would have.
func (o *options) chooseExpiryOfUpdate(exists bool, told lifetimes) *Error {
	longest, lasts := int64(0), false
	for _, left := range told.leftMS {
		longest, lasts = most(longest, left), lasts || left == 0
	}
	if err := o.chooseExpiry("Update", exists, longest > 0 && !told.bucketHasTTL); err != nil || !o.has(optKeepTTL) {
		return err
	}
	switch o.remove(optKeepTTL); {
	case lasts:
		o.put(optTTL, 0)
	case longest > 0: // A value that has expired meanwhile gets the shortest ttl, because 0 would mean never.
		o.put(optTTL, most(longest-(now()-told.at).Milliseconds(), 1))
	case exists:
		err := newError("refused", "the node is too old for KeepTTL in Update: upgrade all nodes to Shoal 1.0 or later")
		err.Details = map[string]any{"reason": "lacks_feature"}
		return err
	}
	return nil
}

// functions knows the registers of each function of Modify or Transact that is running. Such a function gets
// no context, so only its goroutine tells its writes from those of others.
type functions struct {
	mu      sync.Mutex
	running map[*[]keyName]string // the goroutine of each
}

// goroutine returns the number of the calling goroutine. Only its stack trace has that: "goroutine 7 [running]:".
func goroutine() string {
	var trace [48]byte
	number, _, _ := bytes.Cut(trace[:runtime.Stack(trace[:], false)], []byte(" ["))
	return string(number)
}

// run calls a function that gets these registers.
func (f *functions) run(names []keyName, function func()) {
	own := goroutine()
	f.mu.Lock()
	if f.running == nil {
		f.running = map[*[]keyName]string{}
	}
	f.running[&names] = own
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.running, &names)
	}()
	function()
}

// refuseOwnWrite refuses a write that would take effect at once, and make the calling function run again until
// the time is over.
func (f *functions) refuseOwnWrite(writes func(keyName) bool) *Error {
	var readers []string
	f.mu.Lock()
	for names, reader := range f.running {
		for _, name := range *names {
			if writes(name) {
				readers = append(readers, reader)
			}
		}
	}
	f.mu.Unlock()
	if len(readers) > 0 && contains(readers, goroutine()) {
		return badRequest("the function of a Transact or Modify may not write its own register, because it would " +
			"then run again; return the op or the new value instead")
	}
	return nil
}

// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// These errors are for [errors.Is]. Each stands for one or more codes of an [Error].
var (
	// ErrBadRequest means that the call is wrong. The message says how.
	ErrBadRequest = errors.New("shoal: bad request")
	// ErrClosed means that the client was closed.
	ErrClosed = errors.New("shoal: client is closed")
	// ErrConflict means that the condition of a register's write did not hold, or that somebody
	// else has the lock. Nothing was changed. After a commit, [ConflictIndex] tells which op has failed.
	ErrConflict = errors.New("shoal: conflict")
	// ErrContextExpired means that a causal context is no longer valid. Get the key again.
	ErrContextExpired = errors.New("shoal: causal context has expired")
	// ErrFull means that no owner of the key has room on its disk or in its memory.
	ErrFull = errors.New("shoal: nodes are full")
	// ErrLockLost means that a lock has ended before Unlock, and may have another holder.
	ErrLockLost = errors.New("shoal: lock is lost")
	// ErrOverloaded asks you to try again after [Error.RetryAfter].
	ErrOverloaded = errors.New("shoal: overloaded")
	// ErrTimeout means that the call's timeout or the deadline of its context has passed. If
	// no node could serve the call until then, the error matches ErrUnavailable too.
	ErrTimeout = errors.New("shoal: timeout")
	// ErrTooLarge means that a value exceeds a limit, or that all values of the key together do.
	ErrTooLarge = errors.New("shoal: too large")
	// ErrTooManySiblings asks you to merge the values of the key with [Bucket.Update].
	ErrTooManySiblings = errors.New("shoal: too many siblings")
	// ErrUnauthorized means that the token is missing or unknown, or does not allow the call.
	ErrUnauthorized = errors.New("shoal: unauthorized")
	// ErrUnavailable means that too few nodes can be reached or can serve the call.
	ErrUnavailable = errors.New("shoal: unavailable")
	// ErrWrongType means that a counter, a set or a map was to be changed, but the key or the field
	// has another type. A plain put on such a key gives ErrBadRequest instead.
	ErrWrongType = errors.New("shoal: wrong type")

	// ErrMayApply matches any error, whatever its code, after which the write may have been stored
	// or may still be stored. After every other error, the call has changed nothing and never will.
	ErrMayApply = errors.New("shoal: the write may have taken effect")
)

var classes = map[string]error{
	"bad_request": ErrBadRequest, "closed": ErrClosed, "conflict": ErrConflict,
	"context_expired": ErrContextExpired, "disk_full": ErrFull, "memory_full": ErrFull,
	"lock_lost": ErrLockLost, "overloaded": ErrOverloaded, "timeout": ErrTimeout,
	"too_large": ErrTooLarge, "too_many_siblings": ErrTooManySiblings,
	"unauthorized": ErrUnauthorized, "wrong_type": ErrWrongType,
	"unavailable": ErrUnavailable, "unreachable": ErrUnavailable, "incomplete": ErrUnavailable,
	"stale": ErrUnavailable, "not_ready": ErrUnavailable, "refused": ErrUnavailable,
	"disk_failed": ErrUnavailable, "unknown": ErrUnavailable,
}

// An Error says why a call has failed. If the call's context has ended, the Error also matches
// [context.Canceled] or [context.DeadlineExceeded], and the context's cause unless that is the error of
// another call.
type Error struct {
	// Code is one of the protocol's error codes, such as "unavailable", or one of the client's own:
	// "unreachable", "canceled", "closed", "lock_lost", "merge_failed", "known_failed" and "malformed".
	Code string
	// Message is for people, and its wording may change.
	Message string
	// MayApply is true if the write may have taken effect all the same; see [ErrMayApply].
	MayApply bool
	// Details has what else the node has reported, such as "reason", "needed" and "got", or the
	// present "version" after a conflict. Each value is a string, an int64 or a bool.
	Details map[string]any

	cause  error
	own    bool // the client itself has ended the call, so no further attempt may follow
	late   bool // the time of the call was over, whatever Code says
	outage bool // no node could serve the call when its time was over
	stored bool // an earlier round of Update has stored its write
}

func (e *Error) Error() string {
	text := "shoal: " + e.Code + ": " + e.Message
	if e.stored {
		text += " (the write of an earlier round stays stored)"
	} else if e.MayApply {
		text += " (the write may have taken effect all the same)"
	}
	return text
}

// Is lets [errors.Is] compare e with the errors of this package.
func (e *Error) Is(target error) bool {
	return target == classes[e.Code] || target == ErrMayApply && e.MayApply || target == ErrTimeout && e.late ||
		target == ErrUnavailable && e.outage
}

// Unwrap returns the error of the context, the network or a merge function, if one has caused e.
func (e *Error) Unwrap() error { return e.cause }

// RetryAfter returns how long the node has asked you to wait before you try again, or 0.
func (e *Error) RetryAfter() time.Duration {
	ms, _ := e.Details["retry_after_ms"].(int64)
	return time.Duration(least(most(ms, 0), 1<<40)) * time.Millisecond
}

func (e *Error) detail(name string) string {
	text, _ := e.Details[name].(string)
	return text
}

// temporary reports whether the same call may succeed later.
func (e *Error) temporary() bool {
	switch e.Code {
	case "unreachable", "unavailable", "incomplete", "timeout", "unknown", "overloaded", "not_ready":
		return e.detail("other_cluster") == ""
	}
	return false
}

// nothingApplied reports whether the node has ruled out that this attempt had an effect.
func (e *Error) nothingApplied() bool {
	return e.Details["may_apply"] == false && e.Code != "unknown"
}

// applying returns a copy, because several calls may share one error.
func (e *Error) applying(mayApply bool) *Error {
	copied := *e
	copied.MayApply = mayApply
	return &copied
}

// inRound returns the error of an Update. After round 0, a write has certainly been stored.
func (e *Error) inRound(round int) *Error {
	copied := e.applying(e.MayApply || round > 0)
	copied.stored = round > 0
	return copied
}

// orNil keeps a nil pointer from becoming an error that is not nil.
func (e *Error) orNil() error {
	if e == nil {
		return nil
	}
	return e
}

func newError(code, format string, arguments ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, arguments...)}
}

func badRequest(format string, arguments ...any) *Error {
	return newError("bad_request", format, arguments...)
}

func malformed() *Error {
	return newError("malformed", "the answer is not what the protocol says")
}

func closedError() *Error {
	return &Error{Code: "closed", Message: "the client is closed", own: true}
}

func contextError(ctx context.Context) *Error { return endedError(ctx.Err(), ctx) }

// endedError is for a context that has ended with err, or is about to.
func endedError(err error, ctx context.Context) *Error {
	e := &Error{Code: "canceled", Message: err.Error(), cause: err, own: true}
	if errors.Is(err, context.DeadlineExceeded) {
		e.Code = "timeout"
	}
	e.keepCause(ctx)
	return e
}

// keepCause adds the cause with which the context has ended, if it has one of its own.
func (e *Error) keepCause(ctx context.Context) {
	cause := causeOf(ctx)
	if cause == nil || cause == context.Canceled || cause == context.DeadlineExceeded {
		return
	}
	if !strings.Contains(e.Message, cause.Error()) {
		e.Message += ": " + cause.Error()
	}
	// With errgroup, the cause may be the error of another call. Its conflict, for example, must not
	// pass for the outcome of this one.
	if other := new(Error); !errors.As(cause, &other) || other.Code == "lock_lost" {
		e.cause = causedEnd{e.cause, cause}
	}
}

// A causedEnd matches both the error of a context and its cause.
type causedEnd struct{ err, cause error }

func (e causedEnd) Error() string        { return e.cause.Error() }
func (e causedEnd) Is(target error) bool { return errors.Is(e.err, target) }
func (e causedEnd) Unwrap() error        { return e.cause }

const detailsMax = 64

// parseError reads [code, message, details]. It returns nil if v is something else.
func parseError(v value) *Error {
	var p parser
	e := &Error{Code: p.text(v.at(0)), Message: p.text(v.at(1)), Details: map[string]any{}}
	v.at(2).pairs(func(name []byte, detail value) {
		switch k := detail.kind(); {
		case len(e.Details) == detailsMax:
		case k == kindBool:
			e.Details[string(name)] = detail.bool()
		case k == kindInt:
			e.Details[string(name)] = detail.int()
		case k == kindBytes:
			e.Details[string(name)] = detail.text()
		}
	})
	if p.failed {
		return nil
	}
	return e
}

// A BatchError says that a call for many keys has failed for some of them. The call still returns
// the results of the others. [errors.Is] reports whether the error of any key matches, and
// [errors.As] finds the first [Error].
type BatchError struct {
	// Errors has one element for each key of the call, which is nil if that key has succeeded.
	Errors []error
}

func (e *BatchError) Error() string {
	failed := 0
	for _, each := range e.Errors {
		if each != nil {
			failed++
		}
	}
	first := strings.TrimPrefix(fmt.Sprint(e.Unwrap()), "shoal: ")
	return fmt.Sprintf("shoal: %d of %d keys have failed, the first with %s", failed, len(e.Errors), first)
}

// Is reports whether the error of any key matches target.
func (e *BatchError) Is(target error) bool {
	for _, each := range e.Errors {
		if each != nil && errors.Is(each, target) {
			return true
		}
	}
	return false
}

// Unwrap returns the error of the first key that has failed.
func (e *BatchError) Unwrap() error {
	for _, each := range e.Errors {
		if each != nil {
			return each
		}
	}
	return nil
}

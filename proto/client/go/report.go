// SPDX-License-Identifier: Apache-2.0

package shoal

import "time"

// A Report describes a call that has ended, for [Config].OnRequest. An iterator reports each page that
// it fetches, a watch each state, and a follower each batch. A follower's reads after a reset count as
// calls of GetMany. The renewals of a lock are not reported.
type Report struct {
	// Call names the method, for example "Bucket.Get".
	Call string
	// Bucket is empty for [Client.Ping] and for transactions.
	Bucket string
	// Node is the address that was asked last, or empty if nothing was sent.
	Node string
	// Unfit is that node's word for the cause if it is unfit, such as "disk_full".
	Unfit string
	// Attempts counts the requests that were sent. Besides repeats, those are the read before an
	// overwrite, the batches of a call for many keys, and the like.
	Attempts int
	// Duration includes the time for which the call has waited inside the client.
	Duration time.Duration
	// Err is the error that the call returns.
	Err error
}

// A trace collects the Report for all requests of one call. c.mu guards node and attempts.
type trace struct {
	call     string
	began    moment
	node     *node
	attempts int
}

// beginTrace costs nothing without a hook.
func (r *request) beginTrace(call string) {
	if r.client.onRequest != nil {
		r.trace = &trace{call: call, began: now()}
	}
}

// finish ends a call with this error, and returns it for the program.
func (r *request) finish(err *Error) error { return r.report(err.orNil()) }

func (r *request) report(err error) error {
	if r.trace != nil {
		r.callHook(err)
	}
	return err
}

func (r *request) callHook(err error) {
	c, t := r.client, r.trace
	report := Report{Call: t.call, Bucket: r.bucket, Duration: now() - t.began, Err: err}
	c.mu.Lock()
	if report.Attempts = t.attempts; t.node != nil {
		report.Node, report.Unfit = t.node.address, t.node.unfit
	}
	c.mu.Unlock()
	c.onRequest(r.ctx, report)
}

// SPDX-License-Identifier: Apache-2.0

package shoal

import (
	"context"
	"fmt"
	"time"
)

const waitMax = 30 * time.Second

// Watch returns the state of a key at once, and again after each change. Changes that follow each
// other quickly may arrive as one.
//
// Once it has returned a state, it outlasts failed nodes and outages; see [OnOutage]. It ends when
// ctx does, and [Iterator.Err] then matches the context's error.
//
// It also takes the read options, [LWW] and [NotFoundOK].
func (b *Bucket) Watch(ctx context.Context, key string, opts ...Option) *Iterator[Object] {
	r, err := b.keyRequest(ctx, "Bucket.Watch", key, opts, forGet|1<<optOnOutage)
	return watch(r, err, methodGet, (*parser).object)
}

// WatchTyped is [Bucket.Watch] for a key of any type. It does not take LWW.
func (b *Bucket) WatchTyped(ctx context.Context, key string, opts ...Option) *Iterator[Typed] {
	r, err := b.keyRequest(ctx, "Bucket.WatchTyped", key, opts, forRead|1<<optNotFoundOK|1<<optOnOutage)
	r.options.put(optTyped, 1)
	return watch(r, err, methodGet, (*parser).typed)
}

// Watch is [Bucket.Watch] for a register. It takes [OnOutage] and [Timeout].
func (g *Registers) Watch(ctx context.Context, key string, opts ...Option) *Iterator[Register] {
	r, err := g.keyRequest(ctx, "Registers.Watch", key, opts, forAll|1<<optOnOutage)
	return watch(r, err, methodRegGet, (*parser).register)
}

func watch[T any](r *request, err *Error, m *method, read func(*parser, *request, value) T) *Iterator[T] {
	w := &watcher{first: r, method: m}
	return iterate(r, err, func() ([]T, bool, *Error) {
		r, answer, err := w.next()
		state, err := parse(r, answer, err, read)
		if err != nil {
			return nil, false, err
		}
		return []T{state}, true, nil
	})
}

// A watcher follows a key with gets that wait for a change. Its field first carries the version and the
// context of the last state.
type watcher struct {
	first  *request
	method *method
	outage outage
}

// next returns the first answer whose version differs from the last one.
func (w *watcher) next() (*request, value, *Error) {
	c, last := w.first.client, &w.first.options
	for round := 0; ; round++ {
		r := w.request()
		answer, err := r.do(w.method)
		pause := c.backoff(round)
		switch version := answer.get("version"); {
		case err == nil && version.kind() != kindInt:
			return r, nil, malformed()
		case err == nil:
			w.outage.report(w.first, w.name, nil)
			if !w.method.register { // A later get must not go back behind this one.
				last.putContext(append([]byte(nil), answer.get("context").bytes()...))
			}
			if !r.following || version.int() != last.numbers[optVersion] {
				last.put(optVersion, version.int())
				return r, answer, nil
			}
			if r.waitUntil > r.submitted && now() >= r.waitUntil {
				round, pause = 0, 0
			}
		case len(last.context) > 0 && (err.Code == "stale" || err.Code == "context_expired"):
			last.putContext(nil)
		case !r.following || !err.temporary() || r.ctx.Err() != nil:
			return r, nil, err
		default:
			w.outage.report(w.first, w.name, err)
			pause += err.RetryAfter()
		}
		if err := c.sleep(r.ctx, pause); err != nil {
			return r, nil, err
		}
	}
}

func (w *watcher) request() *request {
	r := w.first.anew()
	r.following, r.waitUntil = r.options.has(optVersion), r.submitted
	r.options.putDefault(optVersion, 0)
	if r.following && !w.outage.cutOff { // The timeout begins after the wait. The context ends both by itself.
		r.waitUntil += waitMax
		r.deadline, r.byContext = r.waitUntil+r.timeout(), false
	}
	return r
}

func (w *watcher) name() string {
	return fmt.Sprintf("the watch of %q in %q", w.first.key, w.first.bucket)
}

// An outage says whether a watch or a follower is cut off.
type outage struct{ cutOff bool }

// report tells the program when an outage begins with err, and when it ends with nil.
func (o *outage) report(r *request, name func() string, err *Error) {
	if o.cutOff == (err != nil) {
		return
	}
	if o.cutOff = err != nil; o.cutOff {
		r.client.logf("%s is cut off, and keeps trying: %s", name(), err.Message)
		err = err.applying(false)
	}
	if r.options.onOutage != nil {
		r.options.onOutage(err.orNil())
	}
}

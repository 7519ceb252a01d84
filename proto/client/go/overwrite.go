// SPDX-License-Identifier: Apache-2.0

package shoal

// An overwrite reads a key, and replaces the values that it has found. The overwrites of one key take
// turns in the order of their calls, because an earlier one could otherwise replace a later value.

import (
	"container/list"
	"time"
)

const (
	rereadPauseMax = 50 * time.Millisecond
	// An overwrite reads again only with this much time left; else its error would become a timeout.
	rereadNeeds = 200 * time.Millisecond
)

// overwrite is the part of a place that only overwrites use.
type overwrite struct {
	terms    *terms   // nil if no other overwrite can be sent in place of this one
	skipped  []*place // the earlier overwrites in whose place this one is sent
	replaced *Written // the result of the later overwrite that was sent in place of this one
}

// terms are the options of a write, in a form that can be compared.
type terms struct {
	set     optionSet
	numbers [optContext]int64
}

// nextOverwrite lets a late overwrite step aside for the next one with the same terms, which would
// replace its value at once. So a key that gets more overwrites than it can take still completes them.
// Those that have stepped aside keep their places, in case the later one fails. The line is locked.
func nextOverwrite(next *list.Element) *list.Element {
	var skipped []*place
	for now := now(); next.Next() != nil; next = next.Next() {
		p, later := next.Value.(*place), next.Next().Value.(*place)
		if now <= p.lateAt() || p.terms == nil || later.terms == nil || *p.terms != *later.terms {
			break
		}
		skipped = append(skipped, p)
	}
	next.Value.(*place).skipped = skipped
	return next
}

func (p *place) offerToStepAside(o *options) {
	if o.set&(ofRepeat|1<<optReturnBody) == 0 {
		its := &terms{o.set, o.numbers}
		its.numbers[optTimeout] = 0
		p.line.mu.Lock()
		p.terms = its
		p.line.mu.Unlock()
	}
}

// shareResult ends the overwrites that have stepped aside. They get no context, because the key has a
// value that their callers have not seen.
func (p *place) shareResult(written Written) {
	written.Context = nil
	p.line.mu.Lock()
	defer p.line.mu.Unlock()
	for _, each := range p.skipped {
		p.line.waiting.Remove(each.element)
		each.replaced = &written
		close(each.passed)
	}
}

func (r *request) put() (Written, *Error) {
	var turn turn
	if r.options.on(optOverwrite) && !r.isKnownLWW() { // It joins before anything can make it wait.
		turn = r.client.join(lineName{toOverwrite, r.bucket, r.key}, r.term)
	}
	return r.putInTurn(&turn)
}

func (r *request) putInTurn(turn *turn) (Written, *Error) {
	if !r.options.on(optOverwrite) {
		r.skipRead()
		return r.write(methodPut)
	}
	defer turn.leave(true)
	_, settings, err := r.settings()
	if err == nil && settings.lww {
		turn.leave(true)
		return r.write(methodPut)
	}
	p := turn.place
	if err == nil && p != nil {
		p.offerToStepAside(&r.options)
		if err = r.awaitTurn(turn); err == nil && p.replaced != nil {
			return *p.replaced, nil
		}
	}
	if err != nil {
		return Written{}, r.outcome(err)
	}
	written, err := r.overwrite(settings.level)
	if err == nil && p != nil {
		p.shareResult(written)
	}
	return written, err
}

func (r *request) overwrite(ofBucket Level) (Written, *Error) {
	first := r.beforeWrite(1)
	for r.hasRead(); ; {
		seen, err := first.readForOverwrite(ofBucket)
		if err != nil {
			return Written{}, r.outcome(err)
		}
		r.options.putContext(seen.Context)
		written, err := r.write(methodPut)
		// Other clients may have filled the key since the read. An attempt with a new context must not
		// follow one that may still be applied, because the two would replace different values.
		if err == nil || err.Code != "too_many_siblings" || r.mayApply ||
			now()+rereadPauseMax+rereadNeeds >= r.deadline {
			return written, err
		}
		if err := r.client.sleep(r.ctx, r.client.randomUpTo(rereadPauseMax)); err != nil {
			return Written{}, r.outcome(err)
		}
	}
}

// readForOverwrite settles for whatever can be read, unless the overwrite has a level.
func (r request) readForOverwrite(ofBucket Level) (Object, *Error) {
	atLevel := r.options.mustReadAtLevel(ofBucket)
	for tries := 0; tries < 2; tries++ {
		seen, err := r.get()
		if err == nil || err.own || atLevel ||
			!contains([]string{"unavailable", "incomplete", "timeout", "too_large"}, err.Code) {
			return seen, err
		}
		r.options.put(optR, 1)
		r.options.put(optPR, 0)
	}
	return Object{}, nil
}

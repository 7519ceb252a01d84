// SPDX-License-Identifier: Apache-2.0

package shoal

// An overwrite reads a key, and replaces the values that it has found.

import "time"

const (
	rereadPauseMax = 50 * time.Millisecond
	// An overwrite reads again only with this much time left; else its error would become a timeout.
	rereadNeeds = 200 * time.Millisecond
)

func (r *request) put() (Written, *Error) {
	if !r.options.on(optOverwrite) {
		r.skipRead()
		return r.write(methodPut)
	}
	_, settings, err := r.settings()
	if err != nil {
		return Written{}, r.outcome(err)
	} else if settings.lww {
		return r.write(methodPut)
	}
	return r.overwrite(settings.level)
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

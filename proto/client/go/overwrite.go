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
	return r.overwrite()
}

func (r *request) overwrite() (Written, *Error) {
	first := r.beforeWrite(1)
	for r.hasRead(); ; {
		read := *first
		seen, err := read.get()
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

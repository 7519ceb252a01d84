/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides for how long an event loop avoids reading through its memory mappings after a major page
 * fault.
 *
 * A mapped read saves a system call, but stalls the whole loop if the kernel has evicted the page.
 * A single fault says little, because some kernels evict idle pages although memory is free. So the
 * first pause is a quarter of a second. If the next fault comes within five seconds of the pause's
 * end, the pause grows fourfold, up to about a minute. Each five seconds without a fault undo one
 * such step. A store that is larger than memory therefore stalls about once a minute. */
#pragma once

#include "proto/base/base.h"

/* A zeroed struct means that there has been no fault. The fields are private. */
struct fault_backoff {
    uint64_t until_us; /* the end of the last pause */
    unsigned steps;    /* how many times that pause had been multiplied by four */
};

static inline bool fault_backoff_is_paused(const struct fault_backoff *backoff, uint64_t now_us)
{
    return now_us < backoff->until_us;
}

/* Begins a pause, because a mapped read has had to wait for the disk. Do not call it during a
 * pause. */
void fault_backoff_note(struct fault_backoff *backoff, uint64_t now_us);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The two rules by which a library paces its calls: how many a connection may have under way, and
 * which waiting call goes next. proto/client/LOAD.md gives their reasons. Python, Node.js and Go
 * have the same rules, and replay the vectors that test_client_pacing.c writes from this code. */
#pragma once

#include <stdint.h>

enum {
    PACING_CALLS_MIN = 2,
    PACING_CALLS_MAX = 512, /* a node stops reading from a connection at 1,024 */
};

struct pacing_window {
    /* So many calls may be under way. A connection begins with PACING_CALLS_MAX, and returns to it
     * whenever it is idle and no call waits. */
    unsigned size;
    unsigned slow_answers;
    /* The node's latency without a queue: how long the last call took that was sent while hardly
     * any others were under way. An answer is slow if it takes much longer. The latency is not
     * measured at the largest size, so the first cut sets this to UINT64_MAX, and no answer counts
     * as slow until such a call has been answered. */
    uint64_t usual_us;
    uint64_t answered_us; /* when the last of the calls was sent that were answered in time */
};

struct pacing_call {
    uint64_t made_us, sent_us, deadline_us;
    unsigned load; /* the calls that were under way when it was sent, including itself */
};

enum pacing_end { PACING_ANSWERED, PACING_REFUSED, PACING_TIMED_OUT };

/* Changes the window by how an attempt has ended. `under_way` includes that attempt. Returns
 * whether the window was cut. */
bool pacing_note_end(struct pacing_window *window, struct pacing_call call, enum pacing_end end,
                     unsigned under_way, uint64_t now_us);

/* Whether the newest of `waiting` calls goes next, instead of the oldest. `served` counts the calls
 * that have had their turn while the oldest has waited. */
bool pacing_newest_first(struct pacing_call oldest, unsigned waiting, uint32_t served,
                         uint64_t now_us);

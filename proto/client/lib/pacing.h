/* SPDX-License-Identifier: Apache-2.0
 *
 * The two rules by which a library paces its calls: how many a connection may have under way, and
 * which waiting call goes next. proto/client/LOAD.md gives their reasons. Python, Node.js and Go
 * have the same rules, and replay the vectors that test_client_pacing.c writes from this code. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    PACING_CALLS_MIN = 2,
    PACING_CALLS_MAX = 512, /* a node stops reading from a connection at 1,024 */
    PACING_UNIT = 4,        /* lets a window grow by a fraction of a call */
    PACING_FULL = PACING_CALLS_MAX * PACING_UNIT,
};

struct pacing_window {
    unsigned size;        /* one call takes PACING_UNIT of it; it begins as PACING_FULL */
    uint64_t cut_us;      /* when it last shrank */
    uint64_t answered_us; /* when the newest call was made that has been answered in time */
};

struct pacing_call {
    uint64_t made_us, sent_us, deadline_us;
};

enum pacing_end { PACING_ANSWERED, PACING_REFUSED, PACING_TIMED_OUT };

static inline unsigned pacing_calls(const struct pacing_window *window)
{
    return window->size / PACING_UNIT;
}

/* Changes the window by how an attempt has ended. `under_way` includes that attempt. */
void pacing_note_end(struct pacing_window *window, struct pacing_call call, enum pacing_end end,
                     unsigned under_way, uint64_t now_us);
/* Call it when a call finds the connection idle, and no other call waiting. */
void pacing_note_idle(struct pacing_window *window, uint64_t now_us);

/* Whether the newest of `waiting` calls goes next, instead of the oldest. `served` counts the calls
 * that were answered while the oldest has waited. */
bool pacing_newest_first(struct pacing_call oldest, unsigned waiting, uint32_t served,
                         uint64_t now_us);

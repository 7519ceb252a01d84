/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/pacing.h"

#include "proto/base/base.h"

enum { FORGET_US = 1000 * 1000 }; /* an older cut says nothing about the next burst */

/* The cut starts from what is under way, because the window may be far larger than that. */
static void cut(struct pacing_window *window, unsigned under_way, uint64_t now_us)
{
    const unsigned used = MIN(window->size, under_way * PACING_UNIT);

    window->size = MAX(used, (PACING_CALLS_MIN + 1U) * PACING_UNIT) - PACING_UNIT;
    window->cut_us = now_us;
}

void pacing_note_end(struct pacing_window *window, struct pacing_call call, enum pacing_end end,
                     unsigned under_way, uint64_t now_us)
{
    if (end == PACING_REFUSED) {
        cut(window, under_way, now_us);
    } else if (end == PACING_TIMED_OUT || now_us >= call.deadline_us) {
        /* If a later call was in time, the connection is not what held this one up. */
        if (window->answered_us <= call.made_us)
            cut(window, under_way, now_us);
    } else if (window->size < PACING_FULL) {
        const bool is_quick = 4 * (now_us - call.sent_us) <= call.deadline_us - call.made_us;

        window->size = MIN(window->size + (is_quick ? PACING_UNIT : 1), (unsigned)PACING_FULL);
        window->answered_us = MAX(window->answered_us, call.made_us);
    }
}

void pacing_note_idle(struct pacing_window *window, uint64_t now_us)
{
    if (now_us > window->cut_us + FORGET_US)
        window->size = PACING_FULL;
}

/* A program that keeps a fixed number of calls under way replaces each one that ends, so serving
 * the newest would starve the oldest. The oldest therefore go first as long as the recent rate of
 * answers clears the whole queue in time. */
bool pacing_newest_first(struct pacing_call oldest, unsigned waiting, uint32_t served,
                         uint64_t now_us)
{
    const uint64_t timeout_us = oldest.deadline_us - oldest.made_us;
    const uint64_t waited_us = now_us - oldest.made_us;

    return 2 * waited_us > timeout_us &&
           (8 * waited_us > 7 * timeout_us || 4 * waited_us * waiting > 3 * timeout_us * served);
}

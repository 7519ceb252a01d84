/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/pacing.h"

#include "proto/base/base.h"

enum { CUT = 2 };

/* Whether the call would still have been in time, with an eighth to spare, if the window had been
 * full and the time grew with the load. */
static bool has_time_to_spare(const struct pacing_window *window, struct pacing_call call,
                              uint64_t now_us)
{
    return 8 * (now_us - call.sent_us) * window->size <=
           7 * (call.deadline_us - call.sent_us) * call.load;
}

void pacing_note_end(struct pacing_window *window, struct pacing_call call, enum pacing_end end,
                     unsigned under_way, uint64_t now_us)
{
    if (end == PACING_ANSWERED && now_us < call.deadline_us) {
        if (window->size == PACING_CALLS_MAX)
            return;
        window->size += has_time_to_spare(window, call, now_us);
        window->answered_us = MAX(window->answered_us, call.made_us);
    } else if (end == PACING_REFUSED || window->answered_us <= call.made_us) {
        /* The cut starts from what is under way, because the window may be far larger than that.
         * If a later call was in time, the connection is not what has held this one up. */
        window->size = MAX(MIN(window->size, under_way), (unsigned)PACING_CALLS_MIN + CUT) - CUT;
    }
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

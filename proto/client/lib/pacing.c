/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/pacing.h"

#include "proto/base/base.h"

enum { CUT = 2, SLOW_ANSWERS = 32 /* so many widen a window by one call */ };

static void widen(struct pacing_window *window, struct pacing_call call, uint64_t took_us)
{
    if (call.load <= PACING_CALLS_MIN)
        window->usual_us = took_us;
    if (took_us - MIN(took_us, window->usual_us) <= (call.deadline_us - call.made_us) / 8 ||
        ++window->slow_answers % SLOW_ANSWERS == 0)
        window->size++;
    window->answered_us = MAX(window->answered_us, call.sent_us);
}

/* The cut starts from what is under way, because the window may be far larger than that. */
static void cut(struct pacing_window *window, unsigned under_way)
{
    if (window->size == PACING_CALLS_MAX)
        window->usual_us = UINT64_MAX;
    window->size = MAX(MIN(window->size, under_way), (unsigned)PACING_CALLS_MIN + CUT) - CUT;
}

bool pacing_note_end(struct pacing_window *window, struct pacing_call call, enum pacing_end end,
                     unsigned under_way, uint64_t now_us)
{
    if (end == PACING_ANSWERED && now_us < call.deadline_us) {
        if (window->size < PACING_CALLS_MAX)
            widen(window, call, now_us - call.sent_us);
    } else if (end == PACING_REFUSED || window->answered_us <= call.sent_us) {
        /* If a call that was sent later was in time, the connection has not held this one up. */
        cut(window, under_way);
        return true;
    }
    return false;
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

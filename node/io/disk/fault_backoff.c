/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/fault_backoff.h"

enum { FIRST_PAUSE_US = 250 * 1000, CALM_US = 5 * 1000 * 1000, STEPS_MAX = 4 };

void fault_backoff_note(struct fault_backoff *backoff, uint64_t now_us)
{
    const uint64_t calm_periods = (now_us - backoff->until_us) / CALM_US;

    assert(!fault_backoff_is_paused(backoff, now_us));
    if (calm_periods == 0 && backoff->until_us > 0)
        backoff->steps = MIN(backoff->steps + 1, STEPS_MAX);
    else
        backoff->steps -= (unsigned)MIN(calm_periods, (uint64_t)backoff->steps);
    backoff->until_us = now_us + ((uint64_t)FIRST_PAUSE_US << 2 * backoff->steps);
}

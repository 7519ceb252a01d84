/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/overload.h"

void overload_began(struct overload *overload)
{
    overload->under_way++;
}

void overload_answered(struct overload *overload, bool done, uint64_t now_us)
{
    uint64_t took_us = now_us - overload->window_us;

    assert(overload->under_way > 0);
    overload->under_way--;
    overload->answered += done;
    if (took_us < OVERLOAD_WINDOW_US)
        return;
    overload->per_s = (overload->per_s + overload->answered * UINT64_C(1000000) / took_us) / 2;
    overload->answered = 0;
    overload->window_us = now_us;
}

bool overload_refuses(const struct overload *overload, uint64_t busy_us, unsigned times)
{
    uint64_t allowed = MAX(overload->least, overload->per_s * OVERLOAD_DELAY_MS / 1000);

    assert(times > 0);
    return busy_us >= OVERLOAD_BUSY_US &&
           overload->under_way >= allowed * times + overload->far_away;
}

bool overload_refused_lately(uint64_t refused_us, uint64_t now_us)
{
    return refused_us > 0 && now_us < refused_us + OVERLOAD_WINDOW_US;
}

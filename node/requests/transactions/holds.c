/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/transactions/holds.h"

#include "proto/wire/touched.h"

static uint64_t rested_ms(const struct hold *hold)
{
    return MAX(hold->rested_ms, hold->from_ms + HOLD_SHARE * (hold->until_ms - hold->from_ms));
}

/* A request that comes too early begins a rest too. All loops get the same requests, so that keeps
 * them in step. Otherwise they could be made to hold one after another, and one loop is enough to
 * delay a commit. */
bool hold_begin(struct hold *hold, uint64_t now_ms, uint32_t length_ms, struct bytes choice)
{
    if (now_ms < hold->until_ms)
        return false;
    hold->rested_ms = rested_ms(hold);
    hold->granted = now_ms >= hold->rested_ms;
    hold->from_ms = now_ms;
    hold->until_ms = now_ms + length_ms;
    buffer_clear(&hold->choice);
    buffer_append(&hold->choice, choice.data, choice.size);
    return hold->granted;
}

void hold_end(struct hold *hold, uint64_t now_ms)
{
    hold->until_ms = MIN(hold->until_ms, now_ms);
}

uint64_t hold_rest_ms(const struct hold *hold, uint64_t now_ms)
{
    return MAX(rested_ms(hold), now_ms) - now_ms;
}

bool holds_cover(const struct hold holds[static HOLDERS], uint64_t now_ms, struct bytes bucket)
{
    for (const struct hold *hold = holds; hold < holds + HOLDERS; hold++) {
        if (now_ms < hold->until_ms && hold->granted &&
            choice_has(buffer_bytes(&hold->choice), bucket))
            return true;
    }
    return false;
}

void holds_fini(struct hold holds[static HOLDERS])
{
    for (unsigned i = 0; i < HOLDERS; i++)
        buffer_fini(&holds[i].choice);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/status/growth.h"

#include "proto/base/bytes.h"

enum { FIRST_MS = 5000, SAMPLE_MS = 30 * 60 * 1000 };
constexpr double LEFT_MS_MAX = 1000. * 86400 * 1000; /* 1,000 days */

void growth_note(struct growth *growth, uint64_t now_ms, uint64_t keys)
{
    const struct growth_sample sample = {now_ms, keys};

    if (growth->older.at_ms == 0)
        *growth = (struct growth){sample, sample};
    else if (now_ms >= growth->newer.at_ms + SAMPLE_MS)
        *growth = (struct growth){growth->newer, sample};
}

double growth_rate(const struct growth *growth, uint64_t now_ms, uint64_t keys)
{
    const struct growth_sample *since = &growth->older;

    if (since->at_ms == 0 || now_ms < since->at_ms + FIRST_MS || keys <= since->keys)
        return 0;
    return (double)(keys - since->keys) / (double)(now_ms - since->at_ms);
}

uint64_t growth_left_ms(double rate, double room)
{
    return rate > 0 ? 1 + (uint64_t)MIN(MAX(room, 0.) / rate, LEFT_MS_MAX) : 0;
}

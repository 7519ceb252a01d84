/* SPDX-License-Identifier: Apache-2.0 */
#include "node/status/growth.h"

#include "proto/base/bytes.h"

enum { FIRST_MS = 5000, MARK_MS = 30 * 60 * 1000 };
#define LEFT_MS_MAX (1000. * 86400 * 1000) /* 1,000 days */

void growth_note(struct growth *growth, uint64_t now_ms, uint64_t keys)
{
    const struct growth_mark mark = {now_ms, keys};

    if (growth->older.at_ms == 0)
        *growth = (struct growth){mark, mark};
    else if (now_ms >= growth->newer.at_ms + MARK_MS)
        *growth = (struct growth){growth->newer, mark};
}

double growth_rate(const struct growth *growth, uint64_t now_ms, uint64_t keys)
{
    const struct growth_mark *since = &growth->older;

    if (since->at_ms == 0 || now_ms < since->at_ms + FIRST_MS || keys <= since->keys)
        return 0;
    return (double)(keys - since->keys) / (double)(now_ms - since->at_ms);
}

uint64_t growth_left_ms(double rate, double room)
{
    return rate > 0 ? 1 + (uint64_t)MIN(MAX(room, 0.) / rate, LEFT_MS_MAX) : 0;
}

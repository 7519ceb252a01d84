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

uint64_t growth_left_ms(const struct growth *growth, uint64_t now_ms, uint64_t keys, uint64_t room)
{
    const struct growth_mark *since = &growth->older;
    double left_ms;

    if (since->at_ms == 0 || now_ms < since->at_ms + FIRST_MS || keys <= since->keys)
        return 0;
    left_ms = (double)room * (double)(now_ms - since->at_ms) / (double)(keys - since->keys);
    return MAX((uint64_t)MIN(left_ms, LEFT_MS_MAX), UINT64_C(1));
}

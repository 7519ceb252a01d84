/* SPDX-License-Identifier: Apache-2.0
 *
 * How fast a loop's keys grow in number while purging waits. Dead keys then stay in memory, so
 * every new key uses some of it up. */
#pragma once

#include <stdint.h>

/* All zeroes: purging does not wait. */
struct growth {
    struct growth_mark {
        uint64_t at_ms, keys;
    } older, newer;
};

/* The rate is that since the first call, and later that of the last 30 to 60 minutes. */
void growth_note(struct growth *growth, uint64_t now_ms, uint64_t keys);
/* The time until `room` more keys have come; at least 1. 0: they do not grow, or it is too early to
 * say. */
uint64_t growth_left_ms(const struct growth *growth, uint64_t now_ms, uint64_t keys, uint64_t room);

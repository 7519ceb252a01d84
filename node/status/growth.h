/* SPDX-License-Identifier: Apache-2.0
 *
 * How fast a loop's keys grow in number while purging waits. Dead keys then stay in memory, so
 * every new key uses some of it up. */
#pragma once

#include <stdint.h>

/* All zeroes: nothing is measured. */
struct growth {
    struct growth_sample {
        uint64_t at_ms, keys;
    } older, newer;
};

/* The rate is that since the first call, and later that of the last 30 to 60 minutes. */
void growth_note(struct growth *growth, uint64_t now_ms, uint64_t keys);
/* Keys a millisecond. 0: they do not grow, or it is too early to say. */
double growth_rate(const struct growth *growth, uint64_t now_ms, uint64_t keys);
/* The time until `room` more keys have come; at least 1. 0: the rate is 0. */
uint64_t growth_left_ms(double rate, double room);

/* The state of forecast.c. */
struct forecaster {
    struct growth waiting;   /* of the keys, while purging waits */
    struct growth bytes;     /* of the bytes that compaction cannot free, in the same time */
    struct growth others;    /* of the disk space that other programs take, likewise */
    struct growth connected; /* of the keys that clients add, while all regions answer */
    double connected_rate;   /* its rate at `connected_ms` */
    uint64_t connected_ms;   /* when all regions last answered */
    double share_away;
};

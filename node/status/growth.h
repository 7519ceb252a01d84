/* SPDX-License-Identifier: Apache-2.0
 *
 * How fast a loop's keys grow in number while purging waits. Dead keys then stay in memory, so
 * every new key uses some of it up. */
#pragma once

#include <stdint.h>

/* Two samples of a growing number. All zeroes means that nothing is measured yet. */
struct growth {
    struct growth_sample {
        uint64_t at_ms, keys;
    } older, newer;
};

/* Records a sample. The rate covers the time since the first call, and later the last 30 to 60
 * minutes. */
void growth_note(struct growth *growth, uint64_t now_ms, uint64_t keys);
/* Returns the growth in keys per millisecond, or 0 if there is none or it is too early to say. */
double growth_rate(const struct growth *growth, uint64_t now_ms, uint64_t keys);
/* Returns the time until `room` more keys have come, which is at least 1. Returns 0 if the rate is
 * 0. */
uint64_t growth_left_ms(double rate, double room);

/* The state of forecast.c. */
struct forecaster {
    struct growth waiting;   /* the growth of the keys while purging waits */
    struct growth bytes;     /* the same for the bytes that compaction cannot free */
    struct growth others;    /* the same for the disk space that other programs take */
    struct growth connected; /* the growth of the keys while all regions answer */
    double connected_rate;   /* its rate at `connected_ms` */
    uint64_t connected_ms;   /* when all regions last answered */
    /* The number of regions that are away, divided by the number that answer. */
    double share_away;
    bool is_filling; /* The loop fetches whole partitions, whose keys `waiting` leaves out. */
};

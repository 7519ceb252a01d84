/* SPDX-License-Identifier: Apache-2.0
 *
 * Requests, errors, latencies, CPU time and moved data of the last five minutes or the last day, so
 * that the dashboard has them when it is opened. Pure. */
#pragma once

#include "node/metrics/metrics.h"

enum { TIMELINE_STEP_MS = 2000, TIMELINE_DAY_STEP_MS = 600000, TIMELINE_POINTS = 151 };

/* The numbers are on the wire (figures.h): only append. */
enum timeline_count {
    COUNT_GETS, /* all reads of data: a key, also of a batch, or a page */
    COUNT_WRITES,
    COUNT_ERRORS,
    COUNT_TIMEOUTS,
    COUNT_OVERLOADED,
    COUNT_MOVED_BYTES,   /* fetched in comparisons, or sent as a former owner */
    COUNT_MOVED_RECORDS, /* the same */
    COUNT_MOVE_FAILURES, /* fetched records that could not be stored */
    COUNT_HANDED_OVER,   /* keys of former partitions that are gone */
    COUNT_GET_US,        /* the buckets of histogram_time */
    COUNT_WRITE_US = COUNT_GET_US + HISTOGRAM_BOUNDS_MAX + 1,
    COUNT_UNAVAILABLE = COUNT_WRITE_US + HISTOGRAM_BOUNDS_MAX + 1, /* or `incomplete` */
    COUNT_OTHERS, /* requests that are not for data */
    COUNT_CPU_US,
    TIMELINE_COUNTS,
};

/* The counts of several intervals, or of several nodes, add up. */
struct timeline_counts {
    uint64_t of[TIMELINE_COUNTS];
};

struct timeline_interval {
    uint64_t end_ms, ms;
    struct timeline_counts counts;
};

/* All zeroes is empty. */
struct timeline {
    uint64_t count;
    struct timeline_point {
        uint64_t at_ms;
        struct timeline_counts totals; /* since the start of the node */
    } points[TIMELINE_POINTS];         /* a ring */
};

void timeline_add(struct timeline *timeline, const struct counters *counters, uint64_t handed_over,
                  uint64_t cpu_us, uint64_t now_ms);
/* Takes the newest point of `timeline`. The newest interval of `day` grows until it has
 * TIMELINE_DAY_STEP_MS, and then the next one begins. */
void timeline_follow(struct timeline *day, const struct timeline *timeline);

/* Gives the counts between one point and the next. A `back` of 0 is the newest interval. Returns
 * false if there are not that many. */
bool timeline_interval(const struct timeline *timeline, unsigned back,
                       struct timeline_interval *ret_interval);

/* Packs the counts as entries of the caller's map, with percentiles in place of the buckets. */
void timeline_pack_interval(const struct timeline_interval *interval, uint64_t now_ms,
                            struct buffer *packed);

/* An array of all intervals, the newest first. */
void timeline_pack(const struct timeline *timeline, uint64_t now_ms, struct buffer *packed);

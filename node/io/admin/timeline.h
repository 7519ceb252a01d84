/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the history of a node's requests, errors, latencies, CPU time, repairs and moved data. A
 * timeline covers either the last five minutes or the last day. So the dashboard can draw its
 * charts as soon as it is opened. This file does no I/O. */
#pragma once

#include "node/metrics/metrics.h"

enum { TIMELINE_STEP_MS = 2000, TIMELINE_DAY_STEP_MS = 600000, TIMELINE_POINTS = 151 };

/* These values are part of the wire format (figures.h), so add new ones only at the end. */
enum timeline_count {
    COUNT_GETS, /* reads of data; each key of a batch counts, and so does each page */
    COUNT_WRITES,
    COUNT_ERRORS,
    COUNT_TIMEOUTS,
    COUNT_OVERLOADED,
    COUNT_MOVED_BYTES,   /* bytes that anti-entropy fetched, or that were handed to new owners */
    COUNT_MOVED_RECORDS, /* the number of those records */
    COUNT_MOVE_FAILURES, /* fetched records that could not be stored */
    COUNT_HANDED_OVER,   /* keys that have left this node because it no longer owns them */
    COUNT_GET_US,        /* the first bucket of the gets' latencies, as in histogram_time */
    COUNT_WRITE_US = COUNT_GET_US + HISTOGRAM_BOUNDS_MAX + 1,
    /* Requests that failed with `unavailable` or `incomplete`. */
    COUNT_UNAVAILABLE = COUNT_WRITE_US + HISTOGRAM_BOUNDS_MAX + 1,
    COUNT_OTHERS, /* requests that are not for data */
    COUNT_CPU_US,
    COUNT_HINTS_DELIVERED,
    COUNT_READ_REPAIRS,
    COUNT_RECORDS_FETCHED,
    /* The parts of COUNT_GETS and COUNT_WRITES that were for a register. */
    COUNT_REGISTER_GETS,
    COUNT_REGISTER_WRITES,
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

/* A zeroed struct is an empty timeline. */
struct timeline {
    uint64_t count;
    struct timeline_point {
        uint64_t at_ms;
        struct timeline_counts totals; /* since the start of the node */
    } points[TIMELINE_POINTS];         /* a ring buffer */
};

void timeline_add(struct timeline *timeline, const struct counters *counters, uint64_t handed_over,
                  uint64_t cpu_us, uint64_t now_ms);
/* Copies the newest point of `timeline` into the coarser timeline `day`. The newest interval of
 * `day` grows until it is TIMELINE_DAY_STEP_MS long, and then the next one begins. */
void timeline_extend_day(struct timeline *day, const struct timeline *timeline);

/* Gives the counts between one point and the next. A `back` of 0 is the newest interval. Returns
 * false if there are not that many. */
bool timeline_interval(const struct timeline *timeline, unsigned back,
                       struct timeline_interval *ret_interval);

/* Packs the counts as entries of the caller's map, with percentiles in place of the buckets. */
void timeline_pack_interval(const struct timeline_interval *interval, uint64_t now_ms,
                            struct buffer *packed);

/* Packs all intervals as an array, the newest first. */
void timeline_pack(const struct timeline *timeline, uint64_t now_ms, struct buffer *packed);

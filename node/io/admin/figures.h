/* SPDX-License-Identifier: Apache-2.0
 *
 * A node's *figures* are the statistics that it sends to other members for their dashboards. They
 * have its timelines, and how full it is. They never contain the name of a key, bucket or client.
 * This file does no I/O.
 *
 * While a node's dashboard is open, and for 10 s more, the node pings one loop of each member every
 * 2 s with the flag MESSAGE_FIGURES. The pong brings the figures (node/metrics/repair_report.h).
 *
 * The encoding is shown below. A number is a varint, with the lowest 7 bits first. A list begins
 * with a number whose bit i is set if field i is not 0, and only those fields follow. Readers skip
 * the fields that they do not know. Times are on the sender's monotonic clock.
 *
 *     format u8 (1)        it changes with the bounds of histogram_time
 *     size u8, text        the address of its admin port; empty: it has none
 *     started_ms, end_ms   when the timeline began, and when its newest interval ended
 *     a list               enum figures_gauge
 *     for each interval, the newest first: its length in ms, and a list of enum timeline_count
 *     0
 *     size u8, text        unused
 *     the intervals of the last day, in the same form; the first one is still growing
 *     0
 *     a number             how many rows of struct level_counts follow
 *     a list for each row  enum level_count, for the last five minutes
 *
 * After a day of running, the figures take about 4 kB for an idle node, and up to 25 kB for a busy
 * one. */
#pragma once

#include "node/io/admin/timeline.h"
#include "proto/base/address.h"

/* The gauges that a node reports about its connection to one region. Their count is part of the
 * wire format, so none can be added. */
enum figures_link {
    LINK_MEMBERS_UP,
    LINK_ROUND_TRIP_MS,
    LINK_SENT_BYTES_PER_S,
    LINK_FETCHED_BYTES_PER_S,
    LINK_QUEUE_MS,
    LINK_LAG_MS,
    LINK_LAG_UNKNOWN,
    FIGURES_LINK_GAUGES,
};

/* These values are part of the wire format, so add new ones only at the end. Release 0.15
 * fills the gaps with gauges that no dashboard shows. */
enum figures_gauge {
    GAUGE_KEYS,
    GAUGE_DISK_BYTES,
    GAUGE_DISK_FREE_BYTES,
    GAUGE_MEMORY_BYTES,
    GAUGE_MEMORY_MAX,
    /* How long the node has had data to fetch or hand over without moving any. */
    GAUGE_MOVE_STILL_MS = 8,
    GAUGE_HINTS_STILL_MS, /* how long hints for reachable owners have waited without progress */
    GAUGE_LAYOUT_VERSION = 15, /* the version of the layout that numbers the regions below */
    GAUGE_LINKS, /* the first of the gauges of enum figures_link, repeated for each region */
    /* Secondary indexes, counted for each kind of key and loop. */
    GAUGE_INDEXES_BUILDING = GAUGE_LINKS + REGIONS_MAX * FIGURES_LINK_GAUGES + 7,
    GAUGE_INDEXES_MEMORY_FULL,
    FIGURES_GAUGES,
};

enum { FIGURES_LEVELS_STEP_MS = 30000, FIGURES_LEVELS_STEPS = 10 };

/* This node's own figures. A zeroed struct is a valid empty one. */
struct figures {
    char admin[ADDRESS_TEXT_SIZE];
    uint64_t started_ms;
    uint64_t gauges[FIGURES_GAUGES];
    struct timeline timeline, day;
    uint64_t handover_keys, handed_over;
    struct figures_job {
        uint64_t left, done, changed_ms;
    } move, hints;
    /* `past_levels` is a ring buffer with the counts of requests by consistency level, sampled
     * every FIGURES_LEVELS_STEP_MS. `levels` is how much they have grown since the oldest
     * sample. */
    struct level_counts levels, past_levels[FIGURES_LEVELS_STEPS + 1];
    uint64_t level_steps;
};

/* The inputs of the figures that come from the driver, because the core's metrics lack them. */
struct figures_host {
    uint64_t disk_bytes, disk_free_bytes, cpu_us;
};

void figures_add(struct figures *figures, const struct metrics *metrics,
                 const struct figures_host *host, uint64_t now_ms);
/* Appends the figures in their wire format. It appends nothing until the first interval has
 * ended. */
void figures_encode(const struct figures *figures, struct buffer *buffer);

struct figures_head {
    char admin[ADDRESS_TEXT_SIZE];
    uint64_t started_ms, end_ms;
    uint64_t gauges[FIGURES_GAUGES];
};

struct figures_reader {
    struct reader bytes;
    uint64_t end_ms; /* the end of the interval that figures_next returns next */
};

/* Decodes the beginning of a member's figures, and sets up `ret_reader` for their intervals.
 * Returns false if the bytes are malformed or have another format. */
MUST_CHECK bool figures_decode(struct bytes bytes, struct figures_head *ret_head,
                               struct figures_reader *ret_reader);
/* Reads the next interval, going back in time. An interval is at least 1 ms long. Returns false if
 * none is left. */
bool figures_next(struct figures_reader *reader, struct timeline_interval *ret_interval);
/* Takes a reader from figures_decode, and makes one for the intervals of the last day. */
void figures_decode_day(struct figures_reader reader, struct figures_reader *ret_day);
/* Takes a reader from figures_decode_day, and decodes the counts by consistency level that follow
 * the day. If the bytes are malformed, it sets all counts to 0. */
void figures_decode_levels(struct figures_reader day, struct level_counts *ret_levels);

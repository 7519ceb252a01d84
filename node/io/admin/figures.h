/* SPDX-License-Identifier: Apache-2.0
 *
 * A node's figures: its timelines, how full it is, and what is wrong with it. They hold no name of
 * a key, bucket or client. Pure. Only a dashboard before 0.9 reads what is wrong from them; a later
 * one shows the status (node/status/advice.h).
 *
 * While its dashboard is open, and for 10 s more, a node pings one loop of each member every 2 s
 * with MESSAGE_FIGURES. The pong brings the figures (node/metrics/repair_report.h). Nodes before
 * 0.3 ignore the flag.
 *
 * A number has 7 bits in each byte, the lowest first; the top bit says that another byte follows. A
 * list is a number whose bit i says that field i is not 0, and then those fields. Readers skip the
 * fields that they do not know. Times are on the sender's monotonic clock.
 *
 *     format u8 (1)        it changes with the bounds of histogram_time
 *     size u8, text        the address of its admin port; empty: it has none
 *     started_ms, end_ms   when the timeline began, and when its newest interval ended
 *     a list               enum figures_gauge
 *     for each interval, the newest first: its length in ms, and a list of enum timeline_count
 *     0                    nodes before 0.4 stop here, and send neither this nor the rest
 *     size u8, text        why it is not ready; empty: it is
 *     the intervals of the last day, in the same form; the first one is still growing
 *     0                    nodes before 0.7 stop here, and send neither this nor the rest
 *     a number             how many rows of struct level_counts follow
 *     a list for each row  enum level_count, for the last five minutes
 *
 * After a day that is about 4 kB for an idle node, and up to 25 kB for a busy one. */
#pragma once

#include "node/io/admin/timeline.h"
#include "proto/base/address.h"

/* What a node says of one region. The number of these is on the wire. */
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

/* The numbers are on the wire: only append. */
enum figures_gauge {
    GAUGE_KEYS,
    GAUGE_DISK_BYTES,
    GAUGE_DISK_FREE_BYTES,
    GAUGE_MEMORY_BYTES,
    GAUGE_MEMORY_MAX,
    GAUGE_HINTS,
    GAUGE_PURGE_WAITING,
    GAUGE_PURGE_WAITING_MS,
    /* How long the node has had data to fetch or hand over without moving any. */
    GAUGE_MOVE_STILL_MS,
    GAUGE_HINTS_STILL_MS, /* the same for hints whose owners it reaches */
    GAUGE_DISK_FULL,      /* these four are 0 or 1 */
    GAUGE_DISK_FAILED,
    GAUGE_DAMAGED,
    GAUGE_TOKENS_STALE,
    GAUGE_REGISTERS_WAITING, /* partitions that do not vote on registers */
    GAUGE_LAYOUT_VERSION,    /* which gives the regions their indexes */
    GAUGE_LINKS,             /* enum figures_link for each region */
    GAUGE_TROUBLES = GAUGE_LINKS + REGIONS_MAX * FIGURES_LINK_GAUGES, /* enum figures_trouble */
    GAUGE_PARTITIONS_DEGRADED, /* these six are as in `status` */
    GAUGE_PARTITIONS_BELOW_QUORUM,
    GAUGE_REGISTERS_STOPPED,
    GAUGE_MEMORY_LEFT_MS,
    GAUGE_TLS_DAYS_LEFT,
    GAUGE_DISK_LEFT_MS,
    FIGURES_GAUGES,
};

/* Numbers of bits, which are on the wire: only append. */
enum figures_trouble {
    TROUBLE_ALONE,
    TROUBLE_NO_MAJORITY, /* at most half of the members answer it */
    TROUBLE_TLS_UNUSABLE,
    TROUBLE_TLS_OVERDUE,
    TROUBLE_SETTINGS_STALE,
    TROUBLE_NEEDS_RESTART,
    FIGURES_TROUBLES,
};

enum { FIGURES_WHY_SIZE = 256, FIGURES_LEVELS_STEP_MS = 30000, FIGURES_LEVELS_STEPS = 10 };

/* This node's own figures. All zeroes is empty. */
struct figures {
    char admin[ADDRESS_TEXT_SIZE];
    uint64_t started_ms;
    uint64_t gauges[FIGURES_GAUGES];
    char not_ready[FIGURES_WHY_SIZE];
    struct timeline timeline, day;
    uint64_t handover_keys, handed_over;
    struct figures_job {
        uint64_t left, done, changed_ms;
    } move, hints;
    /* A ring with the totals of each FIGURES_LEVELS_STEP_MS. `levels` is the growth since the
     * oldest of them. */
    struct level_counts levels, past_levels[FIGURES_LEVELS_STEPS + 1];
    uint64_t level_steps;
};

/* What only the driver knows. */
struct figures_host {
    uint64_t disk_bytes, disk_free_bytes, cpu_us;
    const char *not_ready; /* NULL: the node is ready */
};

void figures_add(struct figures *figures, const struct metrics *metrics,
                 const struct figures_host *host, uint64_t now_ms);
/* Appends nothing before the first interval has ended. */
void figures_encode(const struct figures *figures, struct buffer *buffer);

struct figures_head {
    char admin[ADDRESS_TEXT_SIZE];
    uint64_t started_ms, end_ms;
    uint64_t gauges[FIGURES_GAUGES];
};

struct figures_reader {
    struct reader bytes;
    uint64_t end_ms; /* of the next interval */
};

/* False: the bytes are malformed, or of another format. */
MUST_CHECK bool figures_decode(struct bytes bytes, struct figures_head *ret_head,
                               struct figures_reader *ret_reader);
/* The next older interval, which is at least 1 ms long. False: there is no more. */
bool figures_next(struct figures_reader *reader, struct timeline_interval *ret_interval);
/* Skips the intervals of a reader from figures_decode. Nodes before 0.4 give an empty day. */
void figures_decode_day(struct figures_reader reader, struct figures_reader *ret_day);
/* Skips the intervals of a day from figures_decode_day. False: the node is older than 0.7, or the
 * bytes are malformed, and all counts are 0. */
bool figures_decode_levels(struct figures_reader day, struct level_counts *ret_levels);

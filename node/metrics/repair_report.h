/* SPDX-License-Identifier: Apache-2.0
 *
 * How far a node is behind the other owners of its partitions. `status` shows it
 * (node/status/status.h), and pongs carry it, little-endian:
 *
 *     mask u16           bit i: field i of the enum below follows; the others are 0
 *     u64 for each bit   for the whole node; the epoch has all bits set if the loops differ
 *     size u16, bytes    bit p % 8 of byte p / 8: the answering loop owns partition p and has no
 *                        good copy of it; missing bytes are 0. The bit for p plus the number of
 *                        partitions: it owns p, and does not vote on its registers
 *     damaged u64        left out if it is 0 and nothing follows
 *     size u32, bytes    the figures (node/io/admin/figures.h), only if the ping asked for them
 *     two u64            the copied bytes and the rate; left out if they are 0 and nothing follows
 *     size u32, bytes    the node's findings (node/status/advice.h); left out if it has none.
 *                        Later versions may append more */
#pragma once

#include "proto/base/bytes.h"

/* The fields of one node's report. Their numbers are sent between nodes, so only append new
 * ones. */
enum report_field {
    REPORT_PARTITIONS, /* the partitions that the node owns; the next three are parts of them */
    REPORT_BEHIND,
    REPORT_RECOVERING,
    REPORT_UNCOMPARED, /* not compared with all other owners since the last `repair` */
    REPORT_BEHIND_BYTES,
    REPORT_FETCHED, /* the records fetched since the last `repair` */
    REPORT_FAILED,
    REPORT_STALLED_LOOPS,
    /* A node's report has the maximum over its loops for the next four fields and for
     * REPORT_LEFT_MS. The other fields are sums. */
    REPORT_BEHIND_MS, /* this and the next field are ages; 0: there is none */
    REPORT_OLDEST_MS,
    /* 1 plus the layout index of an owner with which the node cannot compare, or 0. */
    REPORT_WAITS_FOR,
    REPORT_CHANGED,  /* the epoch in which stage or members last changed; 0: they never did */
    REPORT_INCOMING, /* partitions that it gets in this copying epoch */
    REPORT_UNCOPIED,
    REPORT_HANDOVER_KEYS,
    /* The time until the slowest loop has fetched and handed over everything, or 0 if unknown. */
    REPORT_LEFT_MS,
    REPORT_DAMAGED,      /* unreadable records and damage markers */
    REPORT_COPIED_BYTES, /* the bytes of the incoming partitions that have arrived */
    REPORT_BYTES_PER_S,  /* the rate at which the node copies or refills */
    REPORT_FIELDS,
};

struct repair_report {
    uint64_t of[REPORT_FIELDS];
};

/* Counts the partitions that lack good copies. A copy is good if its owner answers and is not
 * behind in that partition. */
struct report_copies {
    uint64_t partitions_degraded, partitions_below_quorum; /* of the whole cluster */
    /* The keys in those partitions. Only one owner of each partition counts them. */
    uint64_t keys_degraded, keys_below_quorum;
    uint64_t registers_stopped; /* partitions in which the voting owners are no majority */
};

/* The result of a loop's last look at all its partitions. */
struct loop_report {
    struct repair_report report;           /* without the ages, so that it rarely changes */
    uint64_t behind_since_ms, compared_ms; /* as in struct repair_status */
    struct report_copies copies;
    /* The id of an owner that a partition in `registers_stopped` is missing, or 0. */
    uint64_t registers_lack;
    uint64_t demanded_ms; /* the time of the last `repair` that this loop has begun */
    uint64_t given_up_ms; /* the same for a `repair` with the option `lost` */
    uint64_t valid;       /* 0: the loop does not serve yet */
};

void repair_report_add(struct repair_report *sum, const struct repair_report *part);
void repair_report_age(struct repair_report *report, uint64_t passed_ms);

/* The parts of a pong beside the numbers. Each may be empty. */
struct report_parts {
    struct bytes behind; /* a bit for each partition; it may end early */
    struct bytes figures, findings;
};

void repair_report_encode(const struct repair_report *report, struct report_parts parts,
                          struct buffer *buffer);
/* Decodes a report, and skips what later versions have appended. The parts point into `bytes`. */
MUST_CHECK bool repair_report_decode(struct bytes bytes, struct repair_report *ret_report,
                                     struct report_parts *ret_parts);

/* What a node has done for each kind of repair since its start, and the hints that it holds now.
 * A pong's field `tally` has one varint for each, in this order; later versions may append more.
 * At the end of the report, the tally would force a healthy node to send all the empty parts too,
 * and pings are most frequent when a link is nearly full. */
enum tally_field {
    TALLY_HINTS_PENDING,
    TALLY_HINTS_DELIVERED,
    TALLY_READ_REPAIRS,
    TALLY_RECORDS_FETCHED,
    TALLY_FIELDS,
};

struct repair_tally {
    uint64_t of[TALLY_FIELDS];
};

void repair_tally_encode(struct repair_tally tally, struct buffer *buffer);
/* Returns false if the bytes hold no whole tally. Most pongs have none. */
MUST_CHECK bool repair_tally_decode(struct bytes bytes, struct repair_tally *ret_tally);

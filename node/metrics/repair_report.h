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
 *     size u32, bytes    the node's findings (node/status/advice.h); left out if it has none, and
 *                        before 0.9. Later versions may append more */
#pragma once

#include "proto/base/bytes.h"

/* The numbers are on the wire: only append. */
enum report_field {
    REPORT_PARTITIONS, /* that it owns; of these: */
    REPORT_BEHIND,
    REPORT_RECOVERING,
    REPORT_UNCOMPARED, /* since the last `repair` */
    REPORT_BEHIND_BYTES,
    REPORT_FETCHED, /* records, since the last `repair` */
    REPORT_FAILED,
    REPORT_STALLED_LOOPS,
    /* Of the next four the highest of a node's loops counts. The others add up. */
    REPORT_BEHIND_MS, /* ages; 0: none */
    REPORT_OLDEST_MS,
    REPORT_WAITS_FOR, /* 1 + the index of an owner that it cannot compare with; 0: none */
    REPORT_CHANGED,   /* the epoch in which stage or members last changed; 0: they never did */
    REPORT_INCOMING,  /* partitions that it gets in this copying epoch */
    REPORT_UNCOPIED,
    REPORT_HANDOVER_KEYS,
    REPORT_LEFT_MS, /* until it has fetched and handed over all, of its slowest loop; 0: unknown */
    REPORT_DAMAGED, /* unreadable records and damage markers */
    REPORT_COPIED_BYTES, /* that it has of the incoming partitions */
    REPORT_BYTES_PER_S,  /* at which it copies or refills */
    REPORT_FIELDS,
};

struct repair_report {
    uint64_t of[REPORT_FIELDS];
};

/* A good copy is on an owner that answers and is not behind in that partition. */
struct report_copies {
    uint64_t partitions_degraded, partitions_below_quorum; /* of the whole cluster */
    uint64_t keys_degraded, keys_below_quorum; /* one owner counts the keys of each partition */
    uint64_t registers_stopped; /* partitions in which the voting owners are no majority */
};

/* The last survey of one loop. */
struct loop_report {
    struct repair_report report;           /* without the ages, so that it rarely changes */
    uint64_t behind_since_ms, compared_ms; /* as in struct repair_status */
    struct report_copies copies;
    uint64_t registers_lack; /* the id of an owner that such a partition lacks; 0: there is none */
    uint64_t demanded_ms;    /* the last `repair` that this loop has begun */
    uint64_t given_up_ms;    /* the last one with `lost` */
    uint64_t valid;          /* 0: the loop does not serve yet */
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
/* Skips the additions of later versions. The parts are views. */
MUST_CHECK bool repair_report_decode(struct bytes bytes, struct repair_report *ret_report,
                                     struct report_parts *ret_parts);

/* SPDX-License-Identifier: Apache-2.0
 *
 * How far a node is behind the other owners of its partitions. Pongs carry it (PROTOCOL.md,
 * "Reports"), and `status` shows it. */
#pragma once

#include "proto/base/bytes.h"

/* The numbers are on the wire: only append. */
enum survey_field {
    SURVEY_PARTITIONS, /* that it owns; of these: */
    SURVEY_BEHIND,
    SURVEY_RECOVERING,
    SURVEY_UNCOMPARED, /* since the last `repair` */
    SURVEY_BEHIND_BYTES,
    SURVEY_FETCHED, /* records, since the last `repair` */
    SURVEY_FAILED,
    SURVEY_STALLED_LOOPS,
    /* Of the next four the highest of a node's loops counts. The others add up. */
    SURVEY_BEHIND_MS, /* ages; 0: none */
    SURVEY_OLDEST_MS,
    SURVEY_WAITS_FOR, /* 1 + the index of an owner that it cannot compare with; 0: none */
    SURVEY_CHANGED,   /* the epoch in which stage or members last changed; 0: they never did */
    SURVEY_INCOMING,  /* partitions that it gets in this copying epoch */
    SURVEY_UNCOPIED,
    SURVEY_HANDOVER_KEYS,
    SURVEY_LEFT_MS, /* until it has fetched and handed over all, of its slowest loop; 0: unknown */
    SURVEY_DAMAGED, /* unreadable records and damage markers */
    SURVEY_FIELDS,
};

struct survey_report {
    uint64_t of[SURVEY_FIELDS];
};

/* A good copy is on an owner that answers and is not behind in that partition. */
struct survey_copies {
    uint64_t partitions_degraded, partitions_below_quorum; /* of the whole cluster */
    uint64_t keys_degraded, keys_below_quorum; /* one owner counts the keys of each partition */
};

/* The last survey of one loop. */
struct loop_survey {
    struct survey_report report;           /* without the ages, so that it rarely changes */
    uint64_t behind_since_ms, compared_ms; /* as in struct repair_status */
    struct survey_copies copies;
    uint64_t demanded_ms; /* the last `repair` that this loop has begun */
    uint64_t given_up_ms; /* the last one with `lost` */
    uint64_t valid;       /* 0: the loop does not serve yet */
};

void survey_report_add(struct survey_report *sum, const struct survey_report *part);
void survey_report_age(struct survey_report *report, uint64_t passed_ms);

/* `behind`: a bit for each partition; it may end early. */
void survey_report_encode(const struct survey_report *report, struct bytes behind,
                          struct buffer *buffer);
/* Skips the additions of later versions. `ret_behind` is a view. */
MUST_CHECK bool survey_report_decode(struct bytes bytes, struct survey_report *ret_report,
                                     struct bytes *ret_behind);

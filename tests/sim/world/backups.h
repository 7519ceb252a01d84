/* SPDX-License-Identifier: Apache-2.0
 *
 * With --backups, one more client does what the tool does for backups and restores, during all
 * faults and with a random stream of its own. It takes turns between two things. It keeps an
 * incremental backup of all keys up to date with `changes`, and it stores keys of several parts in
 * a bucket of its own with `whole`. What must never happen (promise 22 of checker.h):
 *
 *  - a record lies outside its range, or comes out of order
 *  - a key that was put with `whole` shows only some of its parts, or another count
 *  - such a key is absent at the end although its put was acknowledged, and no data was lost
 *  - in the quiet cluster at the end, the incremental backup differs from a full one, or from what
 *    gets show */
#pragma once

#include "node/store/store.h"
#include "tests/sim/regions/overload.h"

enum { BACKUPS_ENDPOINT = OVERLOAD_ENDPOINT + 1, BACKUPS_PARTITIONS = 16, WHOLE_KEYS = 60 };

struct sim_backups {
    struct prng prng;
    bool drawing; /* it goes on by itself */
    enum { BACKUPS_IDLE, BACKUPS_COMPARE, BACKUPS_READ, BACKUPS_RESTORE } step;
    network_stream stream; /* 0: none */
    struct buffer input;
    uint32_t serial; /* of its request */

    unsigned partition;
    bool updated;                            /* its last turn with that partition has succeeded */
    uint64_t from;                           /* the next position to read */
    struct buffer read;                      /* the partition's records before that position */
    struct buffer saved[BACKUPS_PARTITIONS]; /* records, as `changes` gives them */

    unsigned restored; /* keys; the next one is repeated until it is acknowledged */
    unsigned attempts[WHOLE_KEYS];
    unsigned unchanged, changed; /* partitions, by the comparisons */
};

bool backups_have_key(const struct store_key *at);
void backups_start(struct sim_cluster *cluster);
void backups_stop(struct sim_cluster *cluster);
void backups_event(struct sim_cluster *cluster, const struct heap_event *event);
void backups_network(struct sim_cluster *cluster, const struct network_event *event);
bool backups_end(struct sim_cluster *cluster); /* in a quiet cluster */
/* The records of whole keys on one disk, to be held against its tree. */
struct merkle_sum backups_read_disk(const struct sim_cluster *cluster, unsigned partition,
                                    struct inspection *inspection);
void backups_fini(struct sim_backups *backups);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Groups in a simulated cluster. With --groups, most of the clients' buckets get groups before the
 * run, so that all other checkers judge grouped keys under all faults.
 *
 * During the faults, an operator also declares further buckets, one after another. A put races with
 * some of these declarations. Whichever wins, no node may know a bucket as grouped while it has the
 * key at its former position. When the faults have ended, a declaration must succeed. */
#pragma once

#include "proto/model/groups.h"
#include "tests/sim/checkers/inspect.h"
#include "tests/sim/driver/driver.h"

enum { LATE_BUCKETS = 16 };

struct sim_cluster;

struct sim_groups {
    struct groups early; /* the buckets that are declared before the run */
    struct prng prng;
    bool drawing, put_is_due;
    unsigned late; /* how many buckets the operator has tried during the run */
    uint64_t checked[DRIVER_NODES][LOOPS_MAX]; /* the epoch in which each loop was last checked */
    bool closed[DRIVER_NODES][LOOPS_MAX];      /* that epoch closes the bucket `users` */
};

/* The position that the nodes must give to a key of the clients. */
uint64_t sim_position(const struct sim_cluster *cluster, struct bytes bucket, struct bytes key);
bool sim_groups_have_key(const struct store_key *at); /* of a bucket that is declared late */

void sim_groups_init(struct sim_cluster *cluster);
bool sim_groups_declare_early(struct sim_cluster *cluster);
void sim_groups_start(struct sim_cluster *cluster);
void sim_groups_event(struct sim_cluster *cluster);
void sim_groups_stepped(struct sim_cluster *cluster, const struct driver_part *part);
bool sim_groups_end(struct sim_cluster *cluster); /* in a quiet cluster */
/* The records of the late buckets on one disk, to be held against its tree. */
struct merkle_sum sim_groups_read_disk(const struct sim_cluster *cluster, unsigned partition,
                                       struct inspection *inspection);

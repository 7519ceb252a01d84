/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs that overload the lines from site 0. Independent users write new keys there with
 * each_quorum, at half of a line's rate, however late the answers come. Then one of three things
 * happens: the lines are cut for some seconds, the users offer three times the rate, or a burst of
 * local writes joins them. The other clients work meanwhile. What must hold (promise 21):
 *
 *  - no local write fails
 *  - 99 % of the wide writes succeed before the overload, and again from 10 s after it
 *  - while they exceed the rate, those that succeed still fill half of the line
 *  - the writes that other regions have missed arrive at half of the spare rate or faster
 *  - after that, without the other clients, the line carries at most 1.5 bytes for each byte of
 * value
 *  - in the end, every owner has every acknowledged write */
#pragma once

#include "tests/sim/checkers/inspect.h"
#include "tests/sim/waiting/waiters.h"

enum { OVERLOAD_ENDPOINT = WAITERS_ENDPOINT + 1 };

enum overload_kind { OVERLOAD_CUT, OVERLOAD_WIDE, OVERLOAD_LOCAL, OVERLOAD_KINDS };

struct overload_write { /* its index is its key, and the id of its request */
    bool is_wide, is_done;
    uint8_t sites; /* that have stored it, by bit */
};

struct sim_overload {
    enum overload_kind kind;
    uint64_t bytes_per_s; /* of each line; 0: the run is of another kind */
    size_t value_size;
    struct overload_flow {
        unsigned percent; /* of the line's rate */
        uint64_t due_bytes;
    } wide, local;
    struct buffer writes; /* struct overload_write */
    unsigned answered, succeeded;
    struct {
        network_stream stream;
        struct buffer input;
    } at[DRIVER_NODES];
};

/* In place of the random faults. False: a promise was broken. */
bool overload_run(struct sim_cluster *cluster);
void overload_event(struct sim_cluster *cluster);
void overload_network(struct sim_cluster *cluster, const struct network_event *event);
bool overload_has_key(const struct store_key *at); /* the other checkers ignore these keys */
void overload_on_stored(struct sim_cluster *cluster, unsigned machine, const struct store_key *at);
/* Checks the writes of one partition on a node's disk, and returns the sum of their tree items. */
struct merkle_sum overload_read_disk(struct sim_cluster *cluster, unsigned machine,
                                     unsigned partition, struct inspection *inspection);
void overload_fini(struct sim_overload *overload);

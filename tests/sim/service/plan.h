/* SPDX-License-Identifier: Apache-2.0
 *
 * The case that a seed draws: a world, a workload and at most one disturbance. Most cases also have
 * a *bystander*: a second, modest client, which the workload must not harm. */
#pragma once

#include "proto/client/shoal.h"
#include "tests/sim/world/testbed.h"

enum {
    MS_US = 1000,
    KINDS_MAX = 3,
    STORED_KEYS = 120, /* in the bucket that gets and scans read */
    VALUE_SIZE_MAX = 10000,
    DISTURBED_US = 4 * SECOND_US, /* when the disturbance begins */
    PHASE_US = 2 * SECOND_US,
    BYSTANDER = TESTBED_CLIENTS_MAX - 1, /* its number among the clients */
};

enum method {
    CALL_GET,
    CALL_PUT, /* of a new key */
    CALL_LWW,
    CALL_OVERWRITE,
    CALL_DELETE,
    CALL_INCREMENT,
    CALL_REGISTER_GET,
    CALL_REGISTER_ADD,
    CALL_SCAN,
    CALL_GET_MANY,
    CALL_PUT_MANY,
    CALL_ANY
};

enum resource { PROCESSOR, LINKS, WRITES_TO_DISK, READS_FROM_DISK, RESOURCES };

enum disturbance {
    UNDISTURBED,
    ONE_STALLS,
    ALL_STALL,
    SYNCS_HANG,
    ROUND_TRIP_JUMPS, /* and stays so */
    BURST,
    KILL,
    CUT, /* of one node, or between the regions */
    DISTURBANCES
};

struct call_kind {
    enum method method;
    enum shoal_consistency level;
    bool durable;
    unsigned value_size;
    unsigned keys;   /* among which a call chooses */
    unsigned count;  /* the keys of one call */
    unsigned weight; /* its share of the calls */
    /* How much of the bottleneck it needs, in per cent of an average call. The pilot sets this. */
    unsigned work;
};

struct bystander {
    struct call_kind kind;
    unsigned timeout_ms;
    unsigned per_s; /* 0: there is none. The pilot lowers it until the bystander is modest. */
};

struct plan {
    uint64_t seed;
    bool beyond_capacity;

    unsigned nodes, loops;
    bool two_regions;
    unsigned peer_us, client_us; /* round trips; with regions, the first is that between them */
    unsigned sync_us;            /* the mean */
    bool even_syncs;
    bool unsynced; /* The cluster's `default_dw` is 0, so only durable calls wait for syncs. */
    /* The speed of this resource is set so that it has room for `capacity` calls a second. */
    enum resource bottleneck;
    unsigned capacity;
    uint64_t speed;     /* in the resource's own unit for each second; the pilot sets it */
    unsigned router_us; /* how much a narrow link queues before its senders have to wait */
    bool one_is_weak;   /* only the last node's processor or disk is that slow */

    unsigned clients, timeout_ms;
    struct call_kind kinds[KINDS_MAX];
    unsigned kind_count;
    bool in_phases; /* the kinds take turns of PHASE_US, instead of being mixed */
    /* Calls come at a fixed rate, or from a pool of workers that each wait for their answer. */
    unsigned per_s, workers;
    unsigned pool_per_s_max; /* keeps a run cheap if the pool's calls avoid the bottleneck */
    struct bystander bystander;

    enum disturbance disturbance;
    unsigned disturbance_ms; /* its length, or the new round trip */
};

extern const char *const method_names[CALL_ANY];

/* `only` is the method of all calls, or CALL_ANY. */
struct plan plan_draw(uint64_t seed, bool beyond_capacity, enum method only);
void plan_print(const struct plan *plan);

/* From when the cluster must serve as if it had not been disturbed, and when the calls end. */
uint64_t plan_settled_us(const struct plan *plan);
uint64_t plan_length_us(const struct plan *plan);

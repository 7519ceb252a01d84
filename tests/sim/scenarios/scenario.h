/* SPDX-License-Identifier: Apache-2.0
 *
 * Scripted runs of a simulated cluster, and the steps they are made of. A scenario starts on a
 * formed cluster. All checkers run during it and after it. A step returns false,
 * 0 or NULL when a promise was broken. */
#pragma once

#include "tests/sim/world/cluster.h"

enum { SECOND_US = 1000000, SCENARIO_NODES = 5, KEY = 0, LWW_KEY = LEDGER_KEYS - 1 };

struct scenario {
    const char *name; /* NULL ends a list; with "registers_" at its start, the run has a register */
    bool (*run)(struct sim_cluster *cluster);
    const char *script; /* in place of `run`: see script.c */
    unsigned nodes;     /* 0: SCENARIO_NODES */
    unsigned copies;    /* 0: three */
    unsigned loops;     /* of each node; 0: drawn from the seed */
    unsigned zones;     /* over which the machines are dealt out; 0: drawn from the seed */
    unsigned regions;   /* over which the nodes are dealt out; 0: none. "regions_registers_" begins
                           the name of one with a register */
    bool sloppy;        /* it needs the defaults of --sloppy, so that fallbacks count */
};

extern const struct scenario scenarios_absences[], scenarios_basic[], scenarios_clocks[],
    scenarios_expiry[], scenarios_fitness[], scenarios_library[], scenarios_members[],
    scenarios_operations[], scenarios_purge[], scenarios_registers[], scenarios_regions[],
    scenarios_repair[], scenarios_sickness[], scenarios_trimming[], scenarios_types[],
    scenarios_waiting[], scenarios_register_followers[], scenarios_queries[],
    scenarios_transactions[];

/* One step of a script, for one of its subjects. */
struct step {
    struct sim_cluster *cluster;
    struct driver *driver;
    unsigned node;          /* the subject */
    struct command command; /* the objects and the number */
    const char *text;       /* the script from there on, for a verb that takes words */
    unsigned variant;       /* of the verb */
};

struct verb {
    const char *name;
    bool (*run)(const struct step *step);
    unsigned variant;
};

enum {
    FITNESS_VERBS = 13,
    QUERY_VERBS = 29,
    REGISTER_VERBS = 13,
    REGISTER_FOLLOWER_VERBS = 6,
    SICKNESS_VERBS = 28,
    TRANSACTION_VERBS = 18
};
extern const struct verb sickness_verbs[SICKNESS_VERBS];
extern const struct verb fitness_verbs[FITNESS_VERBS];
extern const struct verb query_verbs[QUERY_VERBS];
extern const struct verb register_verbs[REGISTER_VERBS];
extern const struct verb register_follower_verbs[REGISTER_FOLLOWER_VERBS];
extern const struct verb transaction_verbs[TRANSACTION_VERBS];
extern const struct verb region_verbs[]; /* a NULL name ends them */

bool script_run(struct sim_cluster *cluster, const char *script);
bool script_await(const struct step *step, bool (*holds)(const struct step *step));
/* The subject must accept the command, or else refuse it. */
bool script_ask(const struct step *step, const struct command *command, bool refuses);

/* A request of client 0 for KEY, with default options. */
struct workload_order order_of(unsigned node, enum rpc_method method);
struct workload_order library_order(enum rpc_method method); /* the same through libshoal */
struct workload_order on_key(unsigned key, struct workload_order order); /* lww if the key is */
bool expect(struct sim_cluster *cluster, bool truth, const char *what);
/* A request that must succeed. */
const struct op *succeed(struct sim_cluster *cluster, const struct workload_order *order,
                         const char *what);
/* A put with client 0's latest context that must succeed; returns the value's number. */
unsigned put(struct sim_cluster *cluster, unsigned node);
/* A quorum read that must show this value and no other. */
bool shows(struct sim_cluster *cluster, struct workload_order order, unsigned value);
bool get(struct sim_cluster *cluster, unsigned node, unsigned value);
bool rest(struct sim_cluster *cluster, uint64_t us);
void cut_off(struct sim_cluster *cluster,
             unsigned alone); /* from the other nodes, not from clients */
void damage_values(struct sim_cluster *cluster, unsigned node); /* of all its records */

unsigned owner_at(const struct sim_cluster *cluster, unsigned nth); /* of KEY, by machine number */
unsigned stranger(const struct sim_cluster *cluster); /* a node that does not own KEY */

/* SPDX-License-Identifier: Apache-2.0
 *
 * A simulated cluster: up to 16 whole nodes, clients, faults and checkers over one heap and
 * one network, everything from one seed. sim_cluster (cluster_main.c) runs scripted scenarios
 * (scenario.h) and random ones. */
#pragma once

#include "node/store/log/log.h"
#include "tests/sim/absences/absences.h"
#include "tests/sim/checkers/membership.h"
#include "tests/sim/checkers/solo_puts.h"
#include "tests/sim/checkers/trimming.h"
#include "tests/sim/cuts/cuts.h"
#include "tests/sim/following/followers.h"
#include "tests/sim/queries/queries.h"
#include "tests/sim/regions/regions.h"
#include "tests/sim/transactions/transactions.h"
#include "tests/sim/types/clients.h"
#include "tests/sim/waiting/waiters.h"
#include "tests/sim/world/backups.h"
#include "tests/sim/world/faults.h"
#include "tests/sim/world/groups.h"
#include "tests/sim/world/operator.h"
#include "tests/sim/world/registers.h"
#include "tests/sim/world/workload.h"

enum {
    CLUSTER_FAULT_KIND = WORKLOAD_KIND_END,
    CLUSTER_OPERATOR_KIND = CLUSTER_FAULT_KIND + 2,
    CLUSTER_BACKUPS_KIND,
    CLUSTER_GROUPS_KIND,
    CLUSTER_FOLLOWERS_KIND,
    CLUSTER_QUERIES_KIND,
    CLUSTER_REGIONS_KIND,
    CLUSTER_WAITERS_KIND = CLUSTER_REGIONS_KIND + REGIONS_EVENTS,
    CLUSTER_TYPES_KIND = CLUSTER_WAITERS_KIND + WAITERS_EVENTS,
    CLUSTER_REGISTERS_KIND = CLUSTER_TYPES_KIND + TYPES_EVENTS
};

struct cluster_options {
    uint64_t seed;
    uint64_t seconds; /* of faults */
    uint32_t faults;  /* enum fault: what may be drawn; 0: whatever the seed says */
    unsigned loops;   /* of each node; 0: whatever the seed says */
    unsigned nodes;   /* 0: whatever the seed says */
    unsigned n_max;   /* copies; 0: whatever the seed says */
    unsigned zones;   /* 0: whatever the seed says */
    unsigned regions; /* not 0: the run has regions, and a scenario begins with so many */
    bool scripted;    /* a scenario: formation is undisturbed, and the last client uses libshoal */
    bool registers;   /* the run has registers; otherwise the seed decides */
    bool types;       /* the same for counters, sets and maps */
    bool waiters;     /* the same for requests that wait for a change */
    bool followers;   /* clients keep copies with `follow` */
    bool queries;     /* values are JSON, and clients query them; the run also has registers */
    bool erasing;     /* `shoal compact` runs at the end; removed nodes' disks are searched */
    bool backups;     /* a client takes backups and restores keys */
    bool scans;       /* most gets are scans; otherwise some are, in a quarter of the runs */
    bool listings;    /* many gets are listings or drops */
    bool groups;      /* most buckets have groups, and more are declared during the run */
    bool register_listings;  /* the run has registers, and a client lists and scans them */
    bool register_followers; /* the run has registers and followers, and most follow registers */
    bool transactions; /* the run has registers, whose clients also commit and take snapshots */
    bool cuts;         /* the run has registers, and clients take cuts of them */
    bool deltas;       /* even small records of registers are sent as deltas */
    bool comparisons;  /* registers are often read as if the disks were full */
    bool levels;       /* many requests name a consistency level */
    bool sloppy;       /* the defaults are `sloppy_quorum` and `dw = 0`; else the seed decides */
    bool trimming;     /* even short version vectors are trimmed; faults leave time for it */
    bool wrong_clock;  /* one machine's clock is wrong by hours, and so is that of libshoal */
    bool sick_disks;   /* disks are slow, hang and fail, and the power fails */
    bool read_only;    /* small files find no space, so nodes become read-only */
    bool compression;  /* nodes compress and reorder their logs; otherwise the seed decides */
    bool overload;     /* the run has regions, and overloads their lines in place of other faults */
    bool absences;     /* members stay away, are given up, and return; otherwise the seed decides */
    bool cancels;      /* the same, and the first absence meets a change that is cancelled */
    bool additions;    /* the same, but the change is an addition that goes on */
    bool many_loops;   /* each node draws up to LOOPS_MAX loops */
    bool restarts;     /* as `absences`, and the other members restart during the first one */
    bool all_features; /* the run has regions, registers, types, waiters and some scans */
    bool no_regions, no_types, no_waiters, no_compression, no_absences; /* not by the seed */
    bool bursts; /* clients work at full pace only around faults: for many seeds in little time */
    bool log;    /* print what the nodes log and store */
};

struct sim_cluster {
    uint32_t compressed_nodes; /* a bit for each node that has had compressed records */
    uint32_t reordered_nodes;  /* likewise for those that have reordered their logs */
    struct cluster_options options;
    struct heap heap;
    struct network network;
    struct driver driver;
    struct checker checker;
    struct buffer solo_puts; /* private to checkers/solo_puts.c */
    struct trimming_checker trimming;
    struct workload workload;
    struct registers registers;
    struct register_checker register_checker;
    struct sim_transactions transactions;
    struct sim_cuts cuts;
    struct types_clients types;
    struct types_checker types_checker;
    struct waiters waiters;
    struct followers followers;
    struct queries queries;
    struct sim_backups backups;
    struct sim_groups groups;
    struct sim_regions regions;
    struct faults faults;
    struct membership membership;
    struct absences absences;
    struct operator_state admin;
    struct prng prng;
    uint8_t ring_seed[HASH_KEY_SIZE];
    unsigned partitions, n_max;
    unsigned first_owner[LEDGER_KEYS]; /* the machine that is preferred for writes */
    unsigned clone_records;            /* that clones have stored */
    uint64_t stored_us;                /* when a node last stored a record */
    unsigned ahead;                    /* machines whose time has been ahead, by bit */
    uint64_t purged_ms;                /* the Unix time at which cluster_purged last began */
    uint64_t healing_us;               /* how long cluster_quiet has waited */
};

/* Such a key has a checker of its own, and the ledger does not know it. */
static inline bool cluster_ignores_key(const struct store_key *key)
{
    return overload_has_key(key) || backups_have_key(key) || sim_groups_have_key(key);
}

/* Draws everything from the seed; starts nothing. */
void sim_cluster_init(struct sim_cluster *cluster, const struct cluster_options *options);
void sim_cluster_fini(struct sim_cluster *cluster);

/* Until the virtual time has come, or a promise was broken (false). */
bool cluster_run(struct sim_cluster *cluster, uint64_t until_us);
/* Starts all nodes and waits until they serve: a broken promise if they do not within 30 s. */
bool cluster_form(struct sim_cluster *cluster);
unsigned
cluster_serving(const struct sim_cluster *cluster); /* how many members do, and are not paused */
/* Waits, without reading, until all nodes serve and vote, no hint is left, and the owners of each
 * partition have equal trees: a broken promise if that takes too long (cluster_judge.c). */
bool cluster_quiet(struct sim_cluster *cluster);
/* Waits until no key waits to be purged (cluster_purge.c). */
bool cluster_purged(struct sim_cluster *cluster);
bool cluster_keys_wait(const struct sim_cluster *cluster); /* at some member, to be purged */
/* With `erasing`, runs `shoal compact` in a quiet cluster, and searches all disks (erasing.c). */
bool cluster_erase(struct sim_cluster *cluster);
/* With `erasing`, whether a removed node is still at that work. If it is done, searches its disks.
 */
bool cluster_node_erases(struct sim_cluster *cluster, unsigned node);
/* Fills all disks of a quiet cluster, and adds a node (cluster_room.c). */
bool cluster_grow_when_full(struct sim_cluster *cluster);
/* Reads without the store's help, so that the run goes on as if nobody had looked. */
bool cluster_peek(const struct driver_part *part, const struct merkle_item *item,
                  struct log_record *ret_record);
void clocks_stepped(struct sim_cluster *cluster, const struct driver_part *part); /* clocks.c */
/* A get waits only briefly for the time. A node that has none yet then answers by its best guess.
 */
void clocks_answered_get(struct sim_cluster *cluster, unsigned index);
void cluster_on_step(void *context, const struct driver_part *part);
void cluster_on_appended(void *context, const struct driver_part *part,
                         const struct driver_write *write);
void cluster_on_purge(void *context, const struct driver_part *part,
                      const struct purge_answer *answer);
bool cluster_ask(struct sim_cluster *cluster); /* how the nodes are (cluster_status.c) */
void cluster_damage(void *context, unsigned node, unsigned loop); /* the driver's hook (damage.c) */
/* The registers follow the plain keys, and the typed keys come last. */
enum { FIRST_TYPED = LEDGER_KEYS + REGISTER_KEYS, ALL_KEYS = FIRST_TYPED + TYPES_KEYS };
struct store_key cluster_store_key(const struct sim_cluster *cluster, unsigned key);
/* Shows the checker what a power loss has left on one disk of the node. */
void cluster_find_survivors(struct sim_cluster *cluster, unsigned node, const struct disk *disk);
/* Holds the disks against the ledger and the trees, then reads every key through every node. */
bool cluster_judge(struct sim_cluster *cluster);

/* One request, waited for; NULL: a promise was broken meanwhile. */
const struct op *cluster_call(struct sim_cluster *cluster, const struct workload_order *order);

struct cluster_result {
    uint64_t trace;   /* a fingerprint of all that happened */
    unsigned changes; /* of members, completed */
    unsigned overlaps_checked, acks_checked, levels_checked;
    unsigned blackouts;  /* power losses of all nodes at once */
    unsigned trimmed;    /* entries of version vectors */
    unsigned compressed; /* nodes that have had compressed records */
    unsigned reordered;  /* nodes that have reordered their logs */
    unsigned register_requests, registers_excused, registers_compared;
    unsigned commits;
    struct query_counts queries;
};

/* 0: every promise was kept. */
MUST_CHECK int cluster_swarm(const struct cluster_options *options, bool verbose,
                             struct cluster_result *ret_result);
/* Runs all scenarios, or those that match a pattern; false if any failed. */
bool cluster_scenarios(const struct cluster_options *options, const char *only, bool keep_going);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Commits and snapshots, which the clients of registers make in runs with --transactions. Each item
 * enters the history of its register, so register_checker.h judges it like a single request. In
 * addition, this must never happen:
 *
 *  - commits, snapshots and single requests have no common order that agrees with real time
 *  - a commit takes effect in part, or twice, or after `conflict` or `may_apply: false`
 *  - the item that a conflict names has not failed, or those before it did not hold then or later
 *  - an intent or a decision remains after the faults, even if nobody reads its register
 *  - without faults, a transaction fails
 *
 * A client learns neither the versions of a repeated commit nor the fate of one that has failed. So
 * the checker takes these from the nodes' steps, and the histories must then agree with them. */
#pragma once

#include "tests/sim/world/registers.h"

struct sim_transaction {
    bool reads; /* it is a snapshot */
    unsigned count;
    struct sim_item {
        unsigned key, op;   /* `op` is its index in that register's history */
    } items[REGISTER_KEYS]; /* in the client's order */
    unsigned hot;           /* by bit: the keys whose items are marked */
    unsigned home;          /* the index of the item that decides */
    /* What its client was told. `loser` is the index that a conflict has named. */
    enum history_outcome outcome;
    unsigned loser;
    bool refused;          /* an answer or a receipt has said that it never takes effect */
    uint64_t committed_us; /* when a node first showed that it has committed; 0: none has */
    /* The version that proposers have given the home. Rounds can fail, so they may differ. */
    uint64_t proposed_version;
    bool proposals_differ;
};

/* The steps that a scenario can name, in the order of enum step_kind. */
enum { SIM_STEP_KINDS = 7 };

struct sim_transactions {
    struct buffer all;   /* struct sim_transaction; an op's `transaction` counts them from 1 */
    struct map attempts; /* private to steps.c */
    uint32_t per_million, echo_per_million;
    bool judged;
    struct sim_step {
        unsigned held;      /* by bit: the machines whose attempts' steps must wait */
        bool echoes;        /* the next cohort with steps gets a late copy of `last` */
        struct buffer last; /* the latest that was answered */
    } steps[REGISTER_KEYS][SIM_STEP_KINDS];
    /* what the run was worth */
    unsigned commits, conflicts, snapshots, unknown;
};

struct transaction_order {
    bool reads;
    unsigned count;
    unsigned hot; /* as in struct sim_transaction */
    /* The first has the client, the node, the timeout and the retries, and says whether there is an
     * id. The id itself is that of the home. */
    struct register_order items[REGISTER_KEYS];
};

/* clients.c */
void transactions_init(struct sim_cluster *cluster);
void sim_transactions_fini(struct sim_transactions *transactions);
/* False: the client is to make a single request instead. */
bool transactions_draw_and_issue(struct sim_cluster *cluster, unsigned client);
void transactions_issue(struct sim_cluster *cluster, const struct transaction_order *order);
/* Turns an attempt for the home's item into one for the whole transaction. */
void transactions_encode(struct sim_cluster *cluster, unsigned number, struct rpc_request *request,
                         struct buffer *message);
/* Tells the checker. False: the answer is malformed. */
bool transactions_take_answer(struct sim_cluster *cluster, unsigned number,
                              const struct rpc_response *response, const msgpack_object *result,
                              struct register_answer *ret_answer);

/* checker.c */
struct sim_transaction *transaction_numbered(const struct sim_cluster *cluster, unsigned number);
struct history_op *transaction_op(const struct sim_cluster *cluster, unsigned number,
                                  unsigned index);
void transaction_broken(struct sim_cluster *cluster, unsigned number, const char *what);
/* It has committed, and the write of this item has this version. 0: the version is not known. */
void transaction_committed(struct sim_cluster *cluster, unsigned number, unsigned index,
                           uint64_t version);
/* It has failed for good. For a conflict or a wrong sum, `index` is the item that is named. */
void transaction_refused(struct sim_cluster *cluster, unsigned number, unsigned index,
                         const struct register_answer *answer);
/* A proposer has applied its commit, and given the home this version. `is_fresh`: the attempt is
 * too young for a purge to have removed its fence. */
void transaction_proposed(struct sim_cluster *cluster, unsigned number, uint64_t version,
                          bool is_fresh);
/* A majority has the receipt of its request id. */
void transaction_has_receipt(struct sim_cluster *cluster, unsigned number, bool committed,
                             uint64_t version);
/* Call it once, when no register has an intent or a decision any more. */
bool transactions_judge(struct sim_cluster *cluster);

/* order.c */
void transactions_check_order(struct sim_cluster *cluster);

/* steps.c */
void transactions_watch_steps(struct sim_cluster *cluster); /* NULL: of no cluster */
/* Finds the step that a text such as "lock x" names. The registers are x, y and z. */
struct sim_step *transactions_step_named(struct sim_cluster *cluster, const char *text);

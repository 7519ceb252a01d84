/* SPDX-License-Identifier: Apache-2.0
 *
 * The coordinator's state of one transaction, which the files of this folder share. */
#pragma once

#include "node/requests/private.h"
#include "node/requests/transactions/transactions.h"
#include "proto/model/transaction_step.h"
#include "proto/wire/rpc_options.h"
#include "proto/wire/rpc_transaction.h"

/* The first two roles serve a client. The others are *helpers* (abandoned.c), which have none. */
enum transaction_role {
    ROLE_COMMIT,
    ROLE_SNAPSHOT,
    ROLE_ASKER,    /* ends an abandoned intent, and knows only that guest */
    ROLE_FINISHER, /* ends an abandoned decision, and knows all of its guests */
    ROLE_LOOKER,   /* peeks at a register that the store has found overdue */
};

/* What is known about an attempt. */
enum transaction_outcome {
    /* If the attempt ends like this, its `decide` may still commit, and only the home can say what
     * becomes of its intents. */
    OUTCOME_OPEN,
    OUTCOME_ABORTED, /* it can never commit */
    OUTCOME_COMMITTED,
};

/* A phase ends when all of its steps are answered. Each step ends within its timeout, but a slow
 * disk can hold its answer back, so the client's deadline has a timer too.
 *
 *     a commit                 LOCKS -> DECIDES -> UNLOCKS -> FORGETS
 *     its next attempt         UNLOCKS -> LOCKS
 *     a snapshot               PEEKS -> PEEKS_AGAIN, and after a change as a commit
 *     after a new epoch, once  PEEKS_AGAIN -> PEEKS
 *     an asker                 ASKS -> UNLOCKS
 *     a finisher               UNLOCKS -> FORGETS
 *     a looker                 LOOKS */
enum transaction_phase {
    TRANSACTION_AWAITS_NODE,   /* this node may not know the time yet, or it backs off */
    TRANSACTION_AWAITS_WINDOW, /* it has a ticket in the queue */
    TRANSACTION_PEEKS,
    TRANSACTION_PEEKS_AGAIN,
    TRANSACTION_LOCKS,
    TRANSACTION_DECIDES,
    TRANSACTION_ASKS,
    TRANSACTION_UNLOCKS,
    TRANSACTION_FORGETS,
    TRANSACTION_LOOKS,
};

struct transaction_item {
    struct rpc_item asked;
    unsigned index; /* its place in the client's order */

    struct call *call;       /* its step that is under way, or NULL */
    enum step_kind step;     /* the last one that it was sent */
    bool locked;             /* it may have the present attempt's intent */
    bool withdrawn;          /* transaction_withdraw has followed its last step */
    uint64_t version;        /* from the last answer: the one that it has, or that its write gets */
    uint64_t stored_version; /* from the first peek */
    struct buffer shown;     /* for a snapshot: its value, as register_describe packs it */
};

struct transaction {
    TAILQ_ENTRY(transaction) in_all;
    enum transaction_role role;
    enum transaction_phase phase;
    struct timer timer;
    unsigned waiting;    /* the steps that are under way */
    bool failed;         /* a step of the present phase has failed */
    uint64_t held;       /* the bytes that it has added to env->request_bytes */
    uint64_t helper_key; /* a helper's key in `transactions.helpers` */

    /* The present attempt. */
    unsigned attempts; /* so many have begun */
    struct step base;  /* what all of its steps share */
    enum transaction_outcome outcome;
    /* The first item in the client's order whose lock was refused, if the home must be told. */
    const struct transaction_item *loser;
    enum register_verdict refusal;
    bool sent_back;    /* one of its locks was sent back */
    uint64_t after_ms; /* the next attempt's id must be later than this */

    /* The client's request. */
    uint64_t client; /* 0 once it has its answer */
    struct rpc_request request;
    struct buffer block; /* the items point into it */
    bool changed;        /* one of its registers has differed between the two peeks */
    bool began_afresh;   /* it has repeated its peeks because of a new epoch */
    bool in_doubt;       /* one of this node's attempts may have committed, or may still do so */
    bool excused;        /* if it fails, that is its client's fault (blame.h) */
    uint64_t begun_us, deadline_ms;
    uint64_t charged;     /* the bytes that count toward the client's limit */
    uint64_t shown_bytes; /* of all items */
    struct ticket ticket;
    struct window_share share; /* its weight is 0 outside the window */

    unsigned count;
    struct transaction_item items[]; /* the last is the home */
};

static inline struct transaction_item *home_of(struct transaction *txn)
{
    return &txn->items[txn->count - 1];
}

static inline bool is_snapshot(const struct transaction *txn)
{
    return txn->role == ROLE_SNAPSHOT;
}

static inline bool is_helper(const struct transaction *txn)
{
    return txn->role != ROLE_COMMIT && txn->role != ROLE_SNAPSHOT;
}

static inline bool is_aborted(const struct transaction *txn)
{
    return txn->outcome == OUTCOME_ABORTED;
}

static inline bool item_writes(const struct transaction_item *item)
{
    return register_action_writes(item->asked.write.action);
}

/* transaction.c. `bytes` is the size of what the caller will copy into `block`. */
struct transaction *transaction_new(struct requests *requests, enum transaction_role role,
                                    unsigned count, size_t bytes);
void transaction_free(struct requests *requests, struct transaction *txn);
void transaction_draw_attempt(struct requests *requests, struct transaction *txn);

/* admission.c */
/* Lets the transaction begin, wait or fail. That may free it. */
void transaction_admit(struct requests *requests, struct transaction *txn);
/* If a lock of the commit was sent back, this returns true, and admits it again later.
 * Meanwhile it takes no room in the window, so that other requests do not wait for it. */
bool transaction_backs_off(struct requests *requests, struct transaction *txn);
/* Takes it out of the queue or the window, if it is there. */
void transaction_leave_window(struct requests *requests, struct transaction *txn, bool succeeded);

/* phases.c */
void phases_begin(struct requests *requests, struct transaction *txn);
/* Answers `timeout` unless the client has its answer. The steps that are under way go on. */
void phases_fail_late(struct requests *requests, struct transaction *txn);
void phases_begin_unlocks(struct requests *requests, struct transaction *txn);
/* Begins further phases while no step is under way. After the last one it frees the transaction. */
void phases_advance(struct requests *requests, struct transaction *txn);

/* replies.c. If the step cannot be sent, it counts as failed at once. */
void transaction_send(struct requests *requests, struct transaction *txn,
                      struct transaction_item *item, const struct step *step);
/* Lets a home that may be new prepare its ballot while the guests are locked. */
void transaction_prime_home(struct requests *requests, struct transaction *txn);
/* Gives up the locks that a lost attempt holds or waits for, unless its answer depends on them. */
void transaction_withdraw(struct requests *requests, struct transaction *txn);

/* answers.c. These do nothing if the client has its answer already. */
/* A commit that is answered from the receipt of an earlier attempt does not know its results. */
void transaction_answer(struct requests *requests, struct transaction *txn, bool knows_results);
/* Answers that an item does not hold, so that nothing was or will be changed. */
void transaction_refuse(struct requests *requests, struct transaction *txn,
                        struct register_outcome outcome, unsigned index);
/* `details.may_apply` is set here. */
void transaction_fail(struct requests *requests, struct transaction *txn,
                      const struct rpc_refusal *why, struct rpc_details details);

/* abandoned.c: an `ask` has failed, so its guest stays blocked. */
void abandoned_note_undecided(struct requests *requests, const struct transaction *txn,
                              enum rpc_error error, struct bytes message);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps of a transaction, and what each does to the state of one register. node/TRANSACTIONS.md
 * has the rules and their reasons. A step may be lost, late or repeated.
 *
 *     step    kind u8 | attempt | age u64 | epoch u64 | patience_ms u32 | version u64 | index u8
 *             | loser u8 | refusal u8 | u32 size, names | write
 *     write   id | action u8 | condition u8 | keep_ttl u8 | match u64 | ttl_ms u64 | amount u64
 *             | min u64 | max u64 | value */
#pragma once

#include "proto/model/transaction_state.h"

enum {
    PATIENCE_MS_FIRST = 200, /* how long others wait for a first attempt; it doubles with each */
    PATIENCE_MS_MAX = 6400,
    PATIENCE_TRIPS = 6, /* the patience grows by so many synced rounds and trips between regions */
    DECISION_PATIENCE_MS = 2000,
    DECISIONS_BYTES_MAX = 256 << 10, /* at a home that has more, `decide` waits */
};

/* These numbers are sent between nodes. A cohort applies its steps in this order. */
enum step_kind {
    STEP_ASK,     /* at the home: returns the guest's committed version, or fences the attempt */
    STEP_UNLOCK,  /* at a guest: removes the intent, and applies it if it has committed */
    STEP_FORGET,  /* at the home: removes the decision */
    STEP_DECIDE,  /* at the home: commits, or records why the transaction is refused */
    STEP_PEEK,    /* a get that also tells the version of a deleted register */
    STEP_CONFIRM, /* at a snapshot's home: a peek, unless the attempt is fenced */
    STEP_LOCK,    /* at a guest: checks the condition, and stores the intent */
    STEP_KINDS,
};

struct step {
    enum step_kind kind;
    struct request_id attempt;
    uint64_t age;   /* when the transaction began, in microseconds; the older one goes first */
    uint64_t epoch; /* in which the attempt began */
    uint32_t patience_ms;
    /* For `unlock`, the version that has committed, or 0. For `decide`, the version of `loser`. */
    uint64_t version;
    /* For `decide`: the places, in the client's order, of the home and of the first guest whose
     * lock has failed. `refusal` says why it has failed, and is REGISTER_DONE if none has. */
    uint8_t index, loser;
    enum register_verdict refusal;
    /* For `lock` the home, for `ask` the guest, and for `decide` the list of written guests. A
     * `decide` with a refusal writes none, and has one byte instead: the rank of `loser`. */
    struct bytes names;
    /* For `lock` and `decide`. With REGISTER_GET, the step's answer has the register's value. */
    struct register_request write;
};

/* A refusal of `decide` names its item twice in the outcome's `index`. The lower 32 bits have its
 * place in the client's order. But the receipt also answers repeats, which may have another order.
 * So the upper bits have its *rank*: RANK_HOME, or for a guest its place in the coordinator's
 * order, counted from 1. Nodes of 0.15 give no rank, and ignore it. */
enum { RANK_NONE = 0, RANK_HOME = UINT8_MAX, RANK_SHIFT = 32 };

void step_encode(const struct step *step, struct buffer *buffer);
MUST_CHECK bool step_decode(struct bytes bytes, struct step *ret_step);
struct register_outcome step_apply(struct register_state *state, const struct step *step,
                                   const struct register_rules *rules);

/* Whether the step only helps to end a transaction. Those must succeed even on full disks. */
static inline bool step_releases(enum step_kind kind)
{
    return kind <= STEP_FORGET;
}

/* Whether the step announces a `decide`, so that a new home can prepare its ballot meanwhile. To
 * the state, and to a node of 0.15, it is a peek. */
static inline bool step_primes(const struct step *step)
{
    return step->kind == STEP_PEEK && step->write.action == REGISTER_PUT;
}

static inline bool step_shows_value(const struct step *step)
{
    return step->kind > STEP_DECIDE && step->write.action == REGISTER_GET;
}

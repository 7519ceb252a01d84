/* SPDX-License-Identifier: Apache-2.0
 *
 * Random histories of one key over several nodes, against a model that knows true causality.
 *
 * The model is a set of events (puts and deletes) per node, message and context. A put replaces,
 * and a delete drops, every put that its client had been shown; so the live values of a node follow
 * from its set alone, and must be those of the real object after every step. Everything else is
 * the shipped code: objects, version vectors, context tokens and their bytes. Beside each
 * record, a node keeps the actor under which it may make new dots.
 *
 * history.c has the model, its checkers and what a node does to its record; history_ops.c has
 * the operations that a history draws from. */
#pragma once

#include "proto/base/prng.h"
#include "proto/model/context_token.h"

enum {
    NODES_MAX = 5,
    EVENTS_MAX = 64, /* bits of a set */
    TOKENS_MAX = 64,
    FLIGHTS_MAX = 4,
    NO_TOKEN = -1,
    NO_EVENT = -1,
};

enum history_violation {
    DOT_NAMES_TWO_VALUES = 1 << 0,
    FALSE_OVERWRITE = 1 << 1,
    FALSE_CONFLICT = 1 << 2,
    DELETED_IS_BACK = 1 << 3,
    CONTEXT_CLAIMS_UNSEEN = 1 << 4,
    DIVERGED = 1 << 5,
    JOIN_BREAKS_ITS_LAWS = 1 << 6,
    VIOLATIONS_ALL = (1 << 7) - 1,
};

enum history_mutant {
    MUTANT_NONE,
    MUTANT_ACTOR_SURVIVES_RESTART,
    MUTANT_RIGHT_SURVIVES_HANDOFF,
    MUTANT_RIGHT_SURVIVES_FAILED_WRITE,
    MUTANT_RIGHT_SURVIVES_STRIP,
    MUTANT_MERGE_GIVES_RIGHT,
    MUTANT_EVIDENCE_IGNORED,
    MUTANT_PUT_ANSWERS_WHOLE_CLOCK,
    MUTANT_BLIND_PUT_REPLACES,
    MUTANT_PARTIAL_STATE_SENT,
    MUTANT_CONTEXT_CUT_TO_WHAT_IS_HELD,
    MUTANT_CONTEXT_WITHOUT_MARKS,
    MUTANT_CONTEXT_WITHOUT_DEAD_IDS,
    MUTANT_DEAD_IDS_IGNORED,
    MUTANT_TOMBSTONE_IGNORED,
    MUTANT_JOIN_BY_TIMESTAMP,
    MUTANT_COUNT,
};

struct history_event {
    bool is_put;
    bool retried;      /* minted by a retry */
    unsigned request;  /* the event of its first attempt */
    int token;         /* that the request came with */
    uint64_t replaces; /* puts */
    uint64_t kills;    /* requests, by first attempt, of which no attempt may live */
    struct dot dot;
};

struct history_record {
    struct object object;
    struct actor mint; /* local, never sent */
    uint64_t events;
};

struct history_node {
    uint64_t run;
    uint32_t e;
    bool doubtful; /* older than this run left it, and no evidence came yet */
    struct history_record record, synced, backup;
};

struct history_sent { /* an object under way, or a context token */
    struct buffer bytes;
    uint64_t events;
};

struct history {
    struct prng prng;
    enum history_mutant mutant;
    bool traced; /* to stderr */
    uint64_t wall_ms;
    struct cluster_keys keys;
    struct history_node nodes[NODES_MAX];
    unsigned node_count, event_count, token_count, flight_count;
    struct history_event events[EVENTS_MAX];
    struct history_sent tokens[TOKENS_MAX];
    struct history_sent flights[FLIGHTS_MAX];
    uint64_t retryable;    /* first attempts whose client may still repeat them */
    struct buffer settled; /* what all nodes acked */
    unsigned strips_left;  /* nodes that may still strip it */
    uint32_t enabled;      /* operations that this history draws from */
    unsigned violations;
};

/* One history, from its seed; returns enum history_violation bits. Odd seeds settle, even ones
 * have faults that lose history. hash_start comes first. */
unsigned history_run(uint64_t seed, enum history_mutant mutant, bool traced);

/* The rest is shared by history.c and history_ops.c. `at` and `to` are nodes. */

static inline uint64_t history_bit(unsigned index)
{
    return UINT64_C(1) << index;
}

unsigned history_below(struct history *history, unsigned bound);
void history_violate(struct history *history, enum history_violation violation);
/* The puts of `events` that are live where all of them came. */
uint64_t history_live(const struct history *history, uint64_t events);
/* A new event that supersedes `replaced` where `live` lives; at most EVENTS_MAX. */
struct history_event *history_add(struct history *history, uint64_t replaced, uint64_t live);
uint64_t history_values(const struct object *object); /* the events whose values are live in it */
void history_check(struct history *history, const struct history_record *record);
bool history_objects_equal(const struct object *a, const struct object *b);

void history_record_fini(struct history_record *record);
void history_record_copy(struct history_record *record, const struct history_record *other);
bool history_may_mint(const struct history_node *node);
void history_join(const struct history *history, struct object *object, const struct object *other);
/* Every state that moves goes through its bytes. */
void history_receive(struct history *history, unsigned at, struct bytes bytes, uint64_t events);
void history_replicate(struct history *history, unsigned at, unsigned to);

/* Hands a client a context for `object`, and says what it was shown. */
int history_give_token(struct history *history, const struct object *object, uint64_t events);
/* A request reaches its coordinator; `first` is the event that it repeats, or NO_EVENT. Returns
 * its event, or NO_EVENT if nothing was put. */
int history_put(struct history *history, unsigned at, int token, int first);
void history_delete(struct history *history, unsigned at, int token);

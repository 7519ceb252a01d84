/* SPDX-License-Identifier: Apache-2.0
 *
 * Carries out steps for several keys at one moment, with Shoal's transactions.
 *
 * A *run* has consecutive commands of one connection, or one piece of a long command (order.c). A
 * *joint turn* takes one run, or several that want the same keys (claims.c). It reads their keys
 * with a snapshot, applies their steps in order, and stores the result with a commit (joint.c). */
#pragma once

#include "proto/gateway/redis/keys.h"

/* Only runs of one kind share a joint turn, so that those which cannot have a conflict are not held
 * up by those that can. */
enum redis_run_kind {
    RUN_READS,     /* needs only a snapshot */
    RUN_PUTS,      /* needs only a commit, because a plain SET comes first for each key */
    RUN_CHANGES,   /* needs both */
    RUN_CONTENDED, /* needs both, and the connection's last run has had a conflict */
};

struct redis_run {
    TAILQ_ENTRY(redis_run) link;
    LIST_ENTRY(redis_run) in_session;
    struct redis_runs *list; /* the waiting runs, or those of its joint turn */
    struct redis_session *session;
    const struct redis_command *piece_of; /* NULL unless it is a piece */
    struct redis_steps steps;
    enum redis_run_kind kind;
    bool alone;  /* it shares its joint turn with no other run */
    bool waited; /* it has found one of its keys claimed */
    uint64_t began_us;
    size_t size; /* of the values that its steps bring */
    unsigned cost, key_count;
    struct redis_key *keys[]; /* `place` of a step is the index of its key */
};

/* What must still be true of a key when the commit takes effect. */
enum redis_need { NEED_NOTHING, NEED_PRESENCE, NEED_VERSION };

struct redis_slot {
    struct redis_key *key;
    enum redis_need need;
    const struct redis_session *setter; /* whose step has overwritten the key last */
    uint64_t version;                   /* as it was read; 0: absent, or not read */
    size_t old_size;                    /* of the value that was read */
    struct redis_state state;
    struct redis_joint *joint;
    struct gateway_call get;
};

struct redis_joint {
    TAILQ_ENTRY(redis_joint) link;
    struct redis_keys *keys;
    struct redis_runs runs;
    enum redis_run_kind kind;
    bool alone;
    bool has_claims, has_begun, commits;
    /* It has read its keys with single gets, of which so many are under way. */
    bool uses_gets;
    unsigned gets;
    bool get_failed, cluster_failed;
    uint64_t formed_in; /* the pass of claims.c */
    uint64_t lapses_us; /* when its claims end at the latest */
    size_t size;        /* of its runs */
    size_t read_size;   /* of the values that it has read */
    unsigned slot_count;
    struct redis_slot *slots;
    size_t copies_size; /* the share of call.connection->held for the values that it keeps */
    struct gateway_call call;
    struct redis_attempts attempts;
};

/* order.c */
/* Puts the run's steps from `first` on back into its connection's backlog. */
void redis_run_give_back(struct redis_run *run, struct redis_step *first);
void redis_run_end_step(struct redis_run *run, struct redis_step *step);
void redis_run_end(struct redis_run *run); /* gives back the steps that are left, and frees it */
/* Adapts the length of the connection's next runs to how this one has fared. */
void redis_run_note(const struct redis_run *run, bool had_conflict);
/* Whether its commit would store far too much again. Its steps must have their `old_size`. */
bool redis_run_is_heavy(const struct redis_run *run);
/* These decide what becomes of a command with several keys that the nodes cannot take at one
 * moment. `key_count` is the number of keys that were too much. redis_deletes_go_by_key returns
 * false if the command does more than delete. */
void redis_exceeds_limit(struct redis_command *root, unsigned key_count, const char *limit);
bool redis_deletes_go_by_key(const struct redis_run *run);

/* claims.c */
void redis_claims_ask(struct redis_run *run);
void redis_joint_free(struct redis_joint *joint);

/* joint.c */
void redis_joint_begin(struct redis_joint *joint);

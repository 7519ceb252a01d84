/* SPDX-License-Identifier: Apache-2.0
 *
 * Queues the steps of Redis commands by key. Each key that has work has one queue for each token,
 * which all connections with that token share. A key either waits in `line`, or has a turn, in
 * which its steps are carried out (turn.c), or is stalled while a joint turn has claimed it
 * (claims.c). A key that only runs use has no steps. */
#pragma once

#include "proto/base/hash.h"
#include "proto/gateway/redis/session.h"

enum {
    SHORT_VALUE_SIZE = 256, /* answers with a value up to this size need no check of the budget */
    WRITE_COPIES = 2,       /* the value as it was read, and as it is changed */
    REDIS_JOINT_SIZE_MAX = 2 << 20, /* commands share a commit until their values have this size */
};

struct redis_key {
    LIST_ENTRY(redis_key) in_table;
    TAILQ_ENTRY(redis_key) in_line;
    struct redis_steps steps;
    struct redis_keys *keys;
    const struct gateway_tenant *tenant; /* NULL: no token */
    uint64_t hash;
    unsigned database;
    bool urgent; /* its first step is the only work of a connection, so it skips the line */
    /* `contended` says that some turn of this key has had a conflict with another writer, and
     * `lost` that the last turn has. */
    bool contended, lost;
    bool failed;      /* the last turn has failed */
    bool is_active;   /* it is in line, or has a turn */
    bool turn_writes; /* it has a turn that may write */
    bool stalled;     /* its next turn has had to wait for a claim */
    unsigned users;   /* the runs and joint turns that point to it */

    /* These belong to claims.c. The last claim was made in the pass `claimed_in`, and an earlier
     * run has had to wait for the key in the pass `wanted_in`. */
    unsigned claims;
    struct redis_joint *claimant;
    uint64_t claimed_in, wanted_in;
    bool claimed_to_write, wanted_to_write;

    size_t name_size;
    uint8_t name[];
};

LIST_HEAD(redis_chain, redis_key);
TAILQ_HEAD(redis_runs, redis_run);

struct redis_keys {
    struct gateway *gateway;
    unsigned sessions;
    uint8_t seed[HASH_KEY_SIZE];
    size_t count, chain_count;
    struct redis_chain *chains;
    TAILQ_HEAD(, redis_key) line;

    /* These belong to turn.c. */
    unsigned turn_count;
    LIST_HEAD(, redis_turn) turns, spare_turns;
    /* Turns that have read their key, and wait for time to run their scripts. */
    TAILQ_HEAD(, redis_turn) script_line;
    uint64_t searches;
    uint64_t answered_us; /* when the cluster last answered a turn */

    unsigned pieces; /* how many runs are pieces of long commands (order.c) */

    /* These belong to claims.c. */
    struct redis_runs waiting_runs;
    TAILQ_HEAD(redis_joints, redis_joint) joints;
    unsigned claims;
    bool claims_due;   /* a waiting run or joint turn may be able to go on */
    uint64_t lapse_us; /* no claim lapses before this time */
};

/* The attempts of one request to the cluster. */
struct redis_attempts {
    uint64_t deadline_us;
    bool in_doubt;                     /* one of them may have been applied */
    uint8_t id[SHOAL_REQUEST_ID_SIZE]; /* its id, or zeroes */
    struct shoal_reply failure;        /* the last one */
};

/* redis_keys_use returns a key of the session's database and token, which lives until a matching
 * redis_keys_leave. */
struct redis_key *redis_keys_use(const struct redis_session *session, struct bytes name);
void redis_keys_leave(struct redis_key *key);
/* Lets the key join the line if it has steps and may have a turn. Frees it if nothing needs it. */
void redis_keys_settle(struct redis_key *key);
void redis_keys_end_step(struct redis_step *step);
/* Call it when the key's turn has ended. The key joins the line again, or is freed if it has no
 * steps left. */
void redis_keys_end_turn(struct redis_key *key);

void redis_turn_begin(struct redis_key *key);
void redis_turns_free(struct redis_keys *keys);
void redis_joints_free(struct redis_keys *keys);

/* step.c */
bool redis_step_needs_clock(const struct redis_step *step);
/* Whether nothing of the key's old state outlasts the step. */
bool redis_step_overwrites(const struct redis_step *step);
/* Whether this is a write of an MSETNX that has found one of its keys. Ask in the steps' order. */
bool redis_step_is_vetoed(const struct redis_step *step);
/* Applies the step to its key's state, which was read with `version`, and replaces its answer.
 * `script_us` is the time that its command's scripts have taken. */
void redis_step_apply(struct redis_step *step, struct redis_state *state, uint64_t version,
                      uint64_t *script_us);
/* Whether a command with a script must be postponed, for lack of memory or of time for scripts. A
 * script can make a long answer from a short value, so its memory is predicted from the
 * connection's recent scripts. */
bool redis_script_must_wait(struct redis_command *root);
uint64_t redis_ttl_to_store(const struct redis_state *state);
/* These note an outcome in the step's command. After a conflict, redis_step_tries_again fails the
 * command if its time is over. */
void redis_step_succeed(struct redis_step *step, uint64_t version);
void redis_step_fail(struct redis_step *step, const struct redis_attempts *attempts);
bool redis_step_tries_again(struct redis_step *step);

void redis_attempts_begin(struct redis_attempts *attempts, const struct gateway *gateway);
uint32_t redis_attempts_ms_left(const struct redis_attempts *attempts,
                                const struct gateway *gateway);
/* Takes a failed reply. If the request should be repeated, this begins a pause and returns true. */
bool redis_attempts_go_on(struct redis_attempts *attempts, struct gateway_call *call, bool writes,
                          struct shoal_reply *reply);

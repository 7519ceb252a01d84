/* SPDX-License-Identifier: Apache-2.0
 *
 * Queues the steps of Redis commands by key. Each key that has work has one queue for each token,
 * which all connections with that token share. A key either waits in `line`, or has a turn, in
 * which its steps are carried out (turn.c). */
#pragma once

#include "proto/base/hash.h"
#include "proto/gateway/redis/session.h"

struct redis_key {
    LIST_ENTRY(redis_key) in_table;
    TAILQ_ENTRY(redis_key) in_line;
    TAILQ_HEAD(redis_steps, redis_step) steps;
    struct redis_keys *keys;
    const struct gateway_tenant *tenant; /* NULL: no token */
    uint64_t hash;
    unsigned database;
    bool urgent; /* its first step is the only work of a connection, so it skips the line */
    /* `contended` says that some turn of this key has had a conflict with another writer, and
     * `lost` that the last turn has. */
    bool contended, lost;
    bool failed; /* the last turn has failed */
    size_t name_size;
    uint8_t name[];
};

LIST_HEAD(redis_chain, redis_key);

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
};

void redis_keys_end_step(struct redis_step *step);
/* Call it when the key's turn has ended. The key joins the line again, or is freed if it has no
 * steps left. */
void redis_keys_end_turn(struct redis_key *key);

void redis_turn_begin(struct redis_key *key);
void redis_turns_free(struct redis_keys *keys);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Each key that has work has one queue of steps for each token, shared by all connections. The key
 * either waits in line, or has its turn (turn.c). */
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
    bool urgent;          /* its first step is all that its connection waits for */
    bool contended, lost; /* a turn has lost to another writer: ever; the last time */
    bool failed;          /* the last turn has failed */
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
    TAILQ_HEAD(, redis_turn) script_line; /* turns that have read, and wait to run scripts */
    uint64_t searches;
    uint64_t answered_us; /* when the cluster last answered a turn */
};

void redis_keys_end_step(struct redis_step *step);
void redis_keys_return(struct redis_key *key); /* its turn is over */

void redis_turn_begin(struct redis_key *key);
void redis_turns_free(struct redis_keys *keys);

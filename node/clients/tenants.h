/* SPDX-License-Identifier: Apache-2.0
 *
 * What the clients of each token use of this loop, and the limits on that
 * (deploy/manual/operate/tenants.md). tenants.c counts and shares out; rates.c enforces
 * requests_per_s and bytes_per_s. */
#pragma once

#include "node/clients/blame.h"
#include "node/metrics/token_counts.h"
#include "proto/wire/rpc.h"

struct client;
struct clients;
struct metrics;

/* The limited resources that a connection holds until an answer: waiting gets, their memory,
 * listings and scans. Requests for keys are counted separately. */
enum shared { SHARE_WAITS, SHARE_WAIT_BYTES, SHARE_LISTS, SHARE_SCANS, SHARES };

struct tenant {
    /* These two, `bytes` and `held` are sums over all clients with the token. */
    unsigned connections, requests;
    uint64_t bytes, held[SHARES];
    struct token_counts counts;
    uint64_t failures[BLAME_STEPS]; /* the recent ones that the cluster is blamed for */

    bool has_rates;
    /* For each rate limit, the time until which the token has used up its allowance. The last entry
     * is for hello, ping and layout. */
    uint64_t used_until_ns[AUTH_RATES + 1];
    /* For each rate limit, the use that has not been reported to the other loops yet. */
    uint64_t untold[AUTH_RATES];
    uint64_t turn_ns;      /* when the last refused request was told to come back */
    uint64_t answer_bytes; /* the size of the last answer */
    /* Until `prepared_until_ns`, this many writes may exceed the request rate, because the reads
     * that fetched their contexts were admitted (rates_note_read_first). */
    uint64_t prepared_writes, prepared_until_ns;
};

/* Whether a user that has `held` units of a resource may take more, when `used` of `max` units are
 * taken in all. A user gets at most seven eighths of what the others leave. */
static inline bool share_has_room(uint64_t held, uint64_t used, uint64_t max)
{
    return used < max && (held == 0 || held < 7 * (max - used - 1));
}

/* Applies share_has_room to the client's token if there are several tokens, and otherwise to its
 * connection. */
bool client_has_share(const struct clients *clients, const struct client *client, enum shared share,
                      uint64_t used, uint64_t max);
/* Whether the client, or its token, holds most of the resource. A refusal is then its own fault. */
bool client_is_greedy(const struct clients *clients, const struct client *client, enum shared share,
                      uint64_t max);
void client_hold(struct client *client, enum shared share, int64_t change);
/* Whether the token that the client has just shown is still within its share of the connections. */
bool client_may_stay(const struct clients *clients, const struct client *client);
/* Moves the client, and all that it holds, to the account of the token with this index. With -1,
 * the client has no token afterwards. */
void client_move_to_token(struct clients *clients, struct client *client, int token);
/* Replaces the list of tokens, and takes ownership of `auth`. Tokens that keep their names keep
 * their counts. All clients are left without a token. */
void tenants_replace(struct clients *clients, struct auth auth);
/* Returns a number that identifies the bucket's tenant: the first token that is limited to certain
 * buckets and reaches this one. Returns 1 if there is no such token. */
uint64_t tenants_of_bucket(const struct clients *clients, struct bytes bucket);
void tenants_observe(const struct clients *clients, struct metrics *metrics);

/* Checks a request against the token's rate limits, and charges it (rates.c). Call it only for a
 * tenant with `has_rates`. Returns false after telling the client to come back later. */
MUST_CHECK bool rates_admit(struct clients *clients, struct client *client,
                            const struct rpc_request *request, uint64_t keys, uint64_t bytes);
void rates_spend(struct clients *clients, const struct client *client, enum auth_rate rate,
                 uint64_t amount);
/* Notes that the client has begun a get with `head`, as clients send before an overwrite or a
 * delete. One write may then exceed the request rate. */
void rates_note_read_first(const struct clients *clients, const struct client *client);
/* Each loop reports its tokens' use to the other loops with the first function, and they charge it
 * with the second. */
void rates_report_use(struct clients *clients);
void rates_charge_reported(struct clients *clients, struct bytes told);

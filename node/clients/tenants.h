/* SPDX-License-Identifier: Apache-2.0
 *
 * What the clients of each token use of this loop, and the limits on that
 * (deploy/manual/operate/tenants.md). tenants.c counts and shares out; rates.c enforces
 * requests_per_s and bytes_per_s. */
#pragma once

#include "node/metrics/token_counts.h"
#include "proto/wire/rpc.h"

struct client;
struct clients;
struct metrics;

/* What a connection holds until an answer, apart from requests for keys. */
enum shared { SHARE_WAITS, SHARE_WAIT_BYTES, SHARE_LISTS, SHARE_SCANS, SHARES };

struct tenant {
    unsigned connections, requests; /* the sums over its clients, like the next two */
    uint64_t bytes, held[SHARES];
    struct token_counts counts;

    bool has_rates;
    /* The time until which its use has consumed each rate. The last is for hello, ping and layout.
     */
    uint64_t used_until_ns[AUTH_RATES + 1];
    uint64_t untold[AUTH_RATES]; /* use that the other loops do not know of */
    uint64_t turn_ns;            /* when the last refused request was told to come back */
    uint64_t answer_bytes;       /* of the last answer */
    /* So many writes may pass the rate of requests until that time, because their reads have. */
    uint64_t prepared_writes, prepared_until_ns;
};

/* Whether a holder of `held` may take more of something of which `used` of `max` are taken. It gets
 * at most seven eighths of what the others leave. */
static inline bool share_has_room(uint64_t held, uint64_t used, uint64_t max)
{
    return used < max && (held == 0 || held < 7 * (max - used - 1));
}

/* The same for a connection and for its token. */
bool client_has_share(const struct clients *clients, const struct client *client, enum shared share,
                      uint64_t used, uint64_t max);
void client_hold(struct client *client, enum shared share, int64_t change);
/* Whether its token may have this connection, which it has just been given. */
bool client_may_stay(const struct clients *clients, const struct client *client);
/* Moves all that it holds to the token with this index; -1: to none. */
void client_join(struct clients *clients, struct client *client, int token);
/* Takes `auth`. Tokens that keep their names keep their counts. Clients are left without a token.
 */
void tenants_replace(struct clients *clients, struct auth auth);
/* A number for the first token with a list of buckets that has this one; 1: there is none. */
uint64_t tenants_of_bucket(const struct clients *clients, struct bytes bucket);
void tenants_observe(const struct clients *clients, struct metrics *metrics);

/* rates.c, for tenants with `has_rates`. False: the client was told to come back later. */
MUST_CHECK bool rates_admit(struct clients *clients, struct client *client,
                            const struct rpc_request *request, uint64_t keys, uint64_t bytes);
void rates_spend(struct clients *clients, const struct client *client, enum auth_rate rate,
                 uint64_t amount);
/* It has begun a get with `head`, as clients send one before an overwrite or a delete. */
void rates_note_read_first(const struct clients *clients, const struct client *client);
void rates_tell(struct clients *clients); /* the other loops */
void rates_take(struct clients *clients, struct bytes told);

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/clients/clients.h"
#include "node/metrics/metrics.h"
#include "proto/base/memory.h"

#include <stdio.h>

static uint64_t held_by(const struct clients *clients, const struct client *client,
                        enum shared share)
{
    const bool has_rivals = clients->auth.count > 1;

    return has_rivals ? client->tenant->held[share] : client->held[share];
}

bool client_has_share(const struct clients *clients, const struct client *client, enum shared share,
                      uint64_t used, uint64_t max)
{
    return share_has_room(held_by(clients, client, share), used, max);
}

bool client_is_greedy(const struct clients *clients, const struct client *client, enum shared share,
                      uint64_t max)
{
    return held_by(clients, client, share) > max / 2;
}

void client_hold(struct client *client, enum shared share, int64_t change)
{
    client->held[share] += (uint64_t)change;
    client->tenant->held[share] += (uint64_t)change;
}

/* Connections without a token do not count: the driver closes them to make room. */
bool client_may_stay(const struct clients *clients, const struct client *client)
{
    const struct env *env = clients->env;
    const uint64_t others = clients->connections.count - clients->tokenless.connections - 1;
    uint64_t max = MAX(env->config.connections_max / env->config.loops, 1U);

    if (clients->auth.count < 2 || env->config.connections_max == 0 ||
        client->tenant->connections == 1)
        return true;
    if (env->tls.encrypted_max > 0)
        max = MIN(max, env->tls.encrypted_max + env->tls.plain);
    return share_has_room(client->tenant->connections - 1, others, max);
}

void client_move_to_token(struct clients *clients, struct client *client, int token)
{
    struct tenant *from = client->tenant;
    struct tenant *to = token < 0 ? &clients->tokenless : &clients->tenants[token];

    from->connections--;
    to->connections++;
    from->requests -= client->requests;
    to->requests += client->requests;
    from->bytes -= client->bytes;
    to->bytes += client->bytes;
    for (unsigned i = 0; i < SHARES; i++) {
        from->held[i] -= client->held[i];
        to->held[i] += client->held[i];
    }
    client->tenant = to;
    client->token = token;
}

/* Carries over the account of the old token with the same name. If its rates have changed, only the
 * counts are kept, so use beyond the old rates is forgiven. */
static void inherit(const struct clients *clients, const struct auth_token *token,
                    struct tenant *tenant)
{
    for (unsigned i = 0; i < clients->auth.count; i++) {
        const struct auth_token *old = &clients->auth.at[i];

        if (strcmp(old->name, token->name) != 0)
            continue;
        if (memcmp(old->per_s, token->per_s, sizeof(old->per_s)) == 0)
            *tenant = clients->tenants[i];
        tenant->counts = clients->tenants[i].counts;
    }
    tenant->has_rates = token->per_s[AUTH_REQUESTS] || token->per_s[AUTH_BYTES];
}

void tenants_replace(struct clients *clients, struct auth auth)
{
    struct tenant *tenants = mem_alloc(auth.count * sizeof(*tenants));

    MAP_FOR_EACH (struct client, client, &clients->connections)
        client_move_to_token(clients, client, -1);
    for (unsigned i = 0; i < auth.count; i++)
        inherit(clients, &auth.at[i], &tenants[i]);
    auth_fini(&clients->auth);
    mem_free(clients->tenants);
    clients->auth = auth;
    clients->tenants = tenants;
}

uint64_t tenants_of_bucket(const struct clients *clients, struct bytes bucket)
{
    for (unsigned i = 0; i < clients->auth.count; i++) {
        const struct auth_token *token = &clients->auth.at[i];

        if (token->prefix_count > 0 && auth_reaches(token, bucket))
            return bytes_load64(token->digest) | 2;
    }
    return 1;
}

void tenants_observe(const struct clients *clients, struct metrics *metrics)
{
    for (unsigned i = 0; i < clients->auth.count; i++) {
        const unsigned index = MIN(i, METRICS_TOKENS_MAX);
        struct metrics_token *row = &metrics->tokens.at[index];

        /* The name "other.tokens" cannot collide, because no token has a dot in its name. */
        (void)snprintf(row->name, sizeof(row->name), "%s",
                       i < METRICS_TOKENS_MAX ? clients->auth.at[i].name : "other.tokens");
        metrics_token_add(row, &clients->tenants[i].counts, clients->tenants[i].connections);
        metrics->tokens.count = index + 1;
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The rates of a token. Each use moves a time forward by its cost, and requests are admitted while
 * that time is less than a second ahead. So a large batch or answer is paid for afterwards.
 *
 * A rate is for the whole node. Each loop enforces all of it, and with each tick tells the others
 * what was used at its own port. */
#include "node/base/loop_message.h"
#include "node/clients/clients.h"

#include <inttypes.h>
#include <stdio.h>

constexpr uint64_t SECOND_NS = 1000000000;

/* A client needs hello, ping and layout to keep its connections, also while it is past its rates.
 */
enum { UPKEEP = AUTH_RATES, UPKEEP_PER_S = 1000 };

/* A client has up to a thousand keys of one call under way, and a token has several clients. */
enum { PREPARED_WRITES_MAX = 4000, PREPARED_S = 5 };

struct told_use {
    uint8_t digest[AUTH_DIGEST_SIZE];
    uint32_t index; /* the token's index in the sending loop's list */
    uint32_t unused;
    uint64_t amounts[AUTH_RATES];
};

static uint64_t cost_ns(uint64_t amount, uint64_t per_s)
{
    return per_s ? (uint64_t)MIN((double)amount * SECOND_NS / (double)per_s, 1e15) : 0;
}

static void charge_rate(const struct clients *clients, uint64_t *until_ns, uint64_t amount,
                        uint64_t per_s)
{
    *until_ns = MAX(*until_ns, clients->env->now_us * 1000) + cost_ns(amount, per_s);
}

void rates_spend(struct clients *clients, const struct client *client, enum auth_rate rate,
                 uint64_t amount)
{
    charge_rate(clients, &client->tenant->used_until_ns[rate], amount,
                client_token(clients, client)->per_s[rate]);
    client->tenant->untold[rate] += amount;
}

/* Each refused request gets a later turn than the one before, so that they do not all come back at
 * once. No turn is more than a second behind the time at which there is room again. */
static uint64_t next_turn_ms(struct tenant *tenant, uint64_t now_ns, uint64_t room_ns,
                             uint64_t takes_ns)
{
    const uint64_t turn_ns = MIN(MAX(tenant->turn_ns, room_ns), room_ns + SECOND_NS);

    tenant->turn_ns = turn_ns + takes_ns;
    return (turn_ns - now_ns) / 1000000 + 1;
}

static void refuse(struct clients *clients, const struct client *client,
                   const struct rpc_request *request, unsigned rate, uint64_t after_ms)
{
    const struct auth_token *token = client_token(clients, client);
    struct rpc_details details = RPC_RETRY_AFTER((int64_t)after_ms, client_may_apply(request));
    char message[RPC_MESSAGE_SIZE_MAX];

    (void)snprintf(message, sizeof(message),
                   "the token '%s' may use %" PRIu64 " %s a second on each node", token->name,
                   rate == UPKEEP ? UPKEEP_PER_S : token->per_s[rate],
                   rate == UPKEEP       ? "calls of hello, ping and layout"
                   : rate == AUTH_BYTES ? "bytes"
                                        : "requests");
    details.reason = REASON_RATE_LIMIT;
    clients_refuse(clients, client, request, message, &details);
}

/* A client reads a key's context before it overwrites or deletes the key. The reads of a large
 * batch use up the rate for longer than the writes can wait. If the writes were refused, each
 * repeat would pay for the reads again, and nothing would ever be stored. So each such read lets
 * one write pass. That write is paid for like any other, so the average stays within the rate. */
void rates_note_read_first(const struct clients *clients, const struct client *client)
{
    const uint64_t now_ns = clients->env->now_us * 1000;
    struct tenant *tenant = client->tenant;

    if (now_ns >= tenant->prepared_until_ns)
        tenant->prepared_writes = 0;
    tenant->prepared_writes = MIN(tenant->prepared_writes + 1, PREPARED_WRITES_MAX);
    tenant->prepared_until_ns = now_ns + PREPARED_S * SECOND_NS;
}

static bool is_prepared(const struct tenant *tenant, const struct rpc_request *request,
                        uint64_t keys, uint64_t now_ns)
{
    return rpc_methods[request->method].role == AUTH_WRITE && keys <= tenant->prepared_writes &&
           now_ns < tenant->prepared_until_ns;
}

bool rates_admit(struct clients *clients, struct client *client, const struct rpc_request *request,
                 uint64_t keys, uint64_t bytes)
{
    const uint64_t *per_s = client_token(clients, client)->per_s;
    const uint64_t now_ns = clients->env->now_us * 1000;
    struct tenant *tenant = client->tenant;
    const bool prepared = is_prepared(tenant, request, keys, now_ns);
    unsigned rate =
        prepared || tenant->used_until_ns[AUTH_BYTES] > tenant->used_until_ns[AUTH_REQUESTS]
            ? AUTH_BYTES
            : AUTH_REQUESTS;

    if (rpc_method_is(request->method, RPC_UPKEEP))
        rate = UPKEEP;
    if (tenant->used_until_ns[rate] >= now_ns + SECOND_NS) {
        const uint64_t takes_ns = MAX(cost_ns(keys, per_s[AUTH_REQUESTS]),
                                      cost_ns(bytes + tenant->answer_bytes, per_s[AUTH_BYTES]));

        tenant->counts.limited += keys;
        refuse(clients, client, request, rate,
               next_turn_ms(tenant, now_ns, tenant->used_until_ns[rate] - SECOND_NS, takes_ns));
        return false;
    }
    if (rate == UPKEEP) {
        charge_rate(clients, &tenant->used_until_ns[UPKEEP], 1, UPKEEP_PER_S);
        return true;
    }
    tenant->prepared_writes -= prepared ? keys : 0;
    if (request->method == RPC_GET && request->options.head)
        rates_note_read_first(clients, client);
    rates_spend(clients, client, AUTH_REQUESTS, keys);
    rates_spend(clients, client, AUTH_BYTES, bytes);
    return true;
}

void rates_report_use(struct clients *clients)
{
    const struct node_config *config = &clients->env->config;
    CLEANUP(buffer_fini) struct buffer told = {0};

    for (unsigned i = 0; config->loops > 1 && i < clients->auth.count; i++) {
        uint64_t *untold = clients->tenants[i].untold;
        struct told_use entry = {.index = i,
                                 .amounts = {untold[AUTH_REQUESTS], untold[AUTH_BYTES]}};

        if (untold[AUTH_REQUESTS] + untold[AUTH_BYTES] == 0)
            continue;
        untold[AUTH_REQUESTS] = untold[AUTH_BYTES] = 0;
        memcpy(entry.digest, clients->auth.at[i].digest, sizeof(entry.digest));
        buffer_append(&told, &entry, sizeof(entry));
    }
    for (unsigned i = 0; told.size > 0 && i < config->loops; i++) {
        if (i != config->loop)
            note_tell(clients->env->effects, MACHINE_LOOP + i,
                      &(struct note){.kind = NOTE_TOKEN_USE}, buffer_bytes(&told));
    }
}

/* During a reload, the loops may have different lists of tokens. The use of a token that does not
 * match is then not charged. */
void rates_charge_reported(struct clients *clients, struct bytes told)
{
    struct told_use entry;

    for (size_t at = 0; at < told.size; at += sizeof(entry)) {
        memcpy(&entry, told.data + at, sizeof(entry));
        if (entry.index >= clients->auth.count ||
            memcmp(entry.digest, clients->auth.at[entry.index].digest, sizeof(entry.digest)) != 0)
            continue;
        for (unsigned i = 0; i < AUTH_RATES; i++)
            charge_rate(clients, &clients->tenants[entry.index].used_until_ns[i], entry.amounts[i],
                        clients->auth.at[entry.index].per_s[i]);
    }
}

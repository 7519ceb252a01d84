/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/overwrites.h"

#include "proto/base/hash.h"
#include "proto/base/prng.h"
#include "proto/client/lib/answers/wanted.h"

enum {
    PAUSE_US_MAX = 50 * 1000, /* before it reads again */
    ROUND_US = 200 * 1000,    /* With less time left, the refusal would only become a timeout. */
};

/* Two keys with the same hash would merely share their turns. */
static uint64_t line_of(const struct client *client, const struct rpc_request *request)
{
    static_assert(sizeof(client->entropy) == HASH_KEY_SIZE, "it is the key of the hash");
    return map_key(ring_position(client->entropy, request->bucket, request->key));
}

static void give_turn(struct client *client, struct pending *pending)
{
    pending->overwrite.holds_turn = true;
    map_set_number(&client->overwriters, pending->overwrite.line,
                   1 + (uint32_t)(pending - client->pending.at));
}

bool overwrites_must_wait(struct client_turn *turn, struct pending *pending)
{
    struct client *client = turn->client;
    const uint64_t until_us = (pending->submitted_us + pending->deadline_us) / 2;
    uint32_t holder;

    if (pending->request.method != RPC_PUT || pending->overwrite.holds_turn)
        return false;
    pending->overwrite.waits = false;
    if (turn->now_us >= until_us)
        return false;
    pending->overwrite.line = line_of(client, &pending->request);
    holder = map_get_number(&client->overwriters, pending->overwrite.line);
    if (holder == 0) {
        give_turn(client, pending);
        return false;
    }
    assert(client->pending.at[holder - 1].overwrite.holds_turn);
    client->pending.at[holder - 1].overwrite.is_awaited = true;
    pending->overwrite.waits = true;
    dispatch_pause(turn, pending, until_us - turn->now_us);
    return true;
}

void overwrites_pass_turn(struct client_turn *turn, const struct pending *holder)
{
    struct pending_table *table = &turn->client->pending;
    struct pending *next =
        holder->overwrite.is_awaited ? pending_at(table, table->paused.first) : NULL;

    assert(holder->overwrite.holds_turn && holder->state == PENDING_DONE);
    while (next && !(next->overwrite.waits && next->overwrite.line == holder->overwrite.line))
        next = pending_at(table, next->next);
    if (!next) {
        (void)map_remove(&turn->client->overwriters, holder->overwrite.line);
        return;
    }
    give_turn(turn->client, next);
    next->overwrite.waits = false;
    next->overwrite.is_awaited = true; /* More may wait behind it. */
    pending_move(table, next, PENDING_WAITING);
    if (holder->reply.failed) /* If no node can be reached, no event would come to end the next. */
        dispatch_wake(turn->client, turn->now_us);
}

/* An attempt with another context could replace other values than one that is still under way. A
 * caller that passes `retry`, as the gateway does for an Idempotency-Key, has accepted that for its
 * own earlier calls. The node then says `outright` if this attempt has done nothing. */
static bool is_surely_not_applied(const struct pending *pending)
{
    struct wanted outright = {.name = "outright", .type = PACKED_UINT};
    struct shoal_bytes details = pending->reply.result;

    if (!pending->maybe_applied)
        return pending->reply.may_apply == 0;
    return pending->attempts == 1 && wanted_read(&details, &outright, 1) && outright.found;
}

bool overwrites_read_again(struct client_turn *turn, struct pending *pending)
{
    struct rpc_options *options = &pending->request.options;
    const uint64_t chance = prng_mix(bytes_load64(options->request_id.bytes + 8) ^ turn->now_us);

    if (pending->overwrite.read_options == 0 || pending_reads_first(pending) ||
        rpc_error_of(bytes_of_string(pending->reply.code)) != RPC_TOO_MANY_SIBLINGS ||
        !is_surely_not_applied(pending) ||
        turn->now_us + PAUSE_US_MAX + ROUND_US >= pending->deadline_us)
        return false;
    options->set = (options->set & ~RPC_OPTION_CONTEXT) | pending->overwrite.read_options;
    options->overwrite = true;
    options->context = bytes_of(NULL, 0);
    buffer_clear(&pending->context);
    pending->read = READ_QUORUM;
    pending_clear_reply(pending);
    pending->read_repeats += pending->attempts;
    pending->attempts = pending->refusal_count = 0;
    dispatch_pause(turn, pending, 1 + chance % PAUSE_US_MAX); /* so that clients fall out of step */
    return true;
}

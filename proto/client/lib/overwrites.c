/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/overwrites.h"

#include "proto/base/hash.h"
#include "proto/base/prng.h"
#include "proto/client/lib/answers/wanted.h"

enum {
    PAUSE_US_MAX = 50 * 1000, /* the longest pause before an overwrite reads again */
    /* An overwrite reads again only if this much time is left after the pause. With less, its
     * refusal would only turn into a timeout. */
    ROUND_US = 200 * 1000,
};

/* Returns the hash that names a key's line. Two keys with the same hash would merely share a
 * line. */
static uint64_t line_of(const struct client *client, const struct rpc_request *request)
{
    static_assert(sizeof(client->entropy) == HASH_KEY_SIZE, "it is the key of the hash");
    return map_key(ring_position(client->entropy, request->bucket, request->key));
}

void overwrites_line_up(struct client_turn *turn, struct pending *pending)
{
    struct client *client = turn->client;
    const uint16_t slot = (uint16_t)(pending - client->pending.at);
    const uint64_t line = line_of(client, &pending->request);
    const uint32_t last = map_get_number(&client->overwriters, line);

    assert(pending->state == PENDING_WAITING && !pending->overwrite.in_line);
    pending->overwrite.in_line = true;
    pending->overwrite.line = line;
    pending->overwrite.before = last ? (uint16_t)(last - 1) : PENDING_NONE;
    pending->overwrite.behind = PENDING_NONE;
    map_set_number(&client->overwriters, line, 1U + slot);
    if (last == 0)
        return;
    client->pending.at[last - 1].overwrite.behind = slot;
    dispatch_pause(turn, pending, pending->deadline_us - turn->now_us);
}

void overwrites_note_sent(struct client_turn *turn, struct pending *pending)
{
    const bool has_read = pending->overwrite.read_options != 0;

    if (pending->request.method != RPC_PUT || !(pending_reads_first(pending) || has_read))
        overwrites_leave_line(turn, pending);
}

/* Whether an overwrite that has reached the front of its line should time out at once. A line keeps
 * its order under overload, so each overwrite would otherwise begin too late to finish. One that
 * has little time left therefore gives way, if the last in the line has much. */
static bool is_too_late(const struct client_turn *turn, const struct pending *pending)
{
    const struct client *client = turn->client;
    const struct pending *last =
        &client->pending.at[map_get_number(&client->overwriters, pending->overwrite.line) - 1];

    return turn->now_us < pending->deadline_us &&
           turn->now_us >
               pending->deadline_us - (pending->deadline_us - pending->submitted_us) / 8 &&
           turn->now_us < (last->submitted_us + last->deadline_us) / 2;
}

void overwrites_leave_line(struct client_turn *turn, struct pending *pending)
{
    struct client *client = turn->client;
    struct pending *before = pending_at(&client->pending, pending->overwrite.before);
    struct pending *behind = pending_at(&client->pending, pending->overwrite.behind);

    assert(pending->overwrite.in_line);
    pending->overwrite.in_line = false;
    if (before)
        before->overwrite.behind = pending->overwrite.behind;
    if (behind) {
        behind->overwrite.before = pending->overwrite.before;
    } else if (before) {
        map_set_number(&client->overwriters, pending->overwrite.line,
                       1U + pending->overwrite.before);
    } else {
        (void)map_remove(&client->overwriters, pending->overwrite.line);
    }
    if (before || !behind)
        return;
    assert(behind->state == PENDING_PAUSED);
    pending_move(&client->pending, behind, PENDING_WAITING);
    if (!behind->link && is_too_late(turn, behind))
        behind->deadline_us = turn->now_us;
    /* If no node can be reached, no event would arrive to fail the next request, so set a timer. */
    if (pending->reply.failed)
        dispatch_wake(client, turn->now_us);
}

/* Whether no attempt of the write can have been applied. Only then may it read again, because an
 * attempt with a new context could replace other values than an attempt that is still under way. A
 * caller that passes `retry`, as the gateway does for an Idempotency-Key, has accepted that risk
 * for its own earlier calls. The node's error then has the detail `outright` if this attempt has
 * done nothing. */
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

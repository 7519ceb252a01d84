/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/timing.h"

#include "proto/client/lib/dispatch.h"
#include "proto/client/lib/reply.h"
enum {
    DRIFT_DIVISOR = 5000, /* two clocks drift apart by at most 200 ppm */
    /* How often a request may wait for a new reading of the node's clock. The first answer may go
     * stale in the socket while the caller sleeps. */
    CLOCK_WAITS_MAX = 2,
};

void timing_ask(struct client_turn *turn, struct link *link)
{
    const struct rpc_request ping = {.id = TIMING_MSGID,
                                     .method = RPC_PING,
                                     .options = {.set = RPC_OPTION_CLOCK, .clock = true}};

    if (!link->clock.known || link->clock_asked_us)
        return;
    link->clock_asked_us = turn->now_us;
    dispatch_write(turn, link, &ping);
}

static void resume_writes(struct pending_table *table, const struct link *link)
{
    struct pending *previous;

    /* Backwards, because each one goes to the front of the waiting list. */
    for (struct pending *at = pending_at(table, table->paused.last); at; at = previous) {
        previous = pending_at(table, at->previous);
        if (at->clock_waits > 0 && at->link == link->id)
            pending_move(table, at, PENDING_WAITING);
    }
}

void timing_note_clocks(const struct client_turn *turn, struct link *link,
                        const msgpack_object *answer, uint64_t asked_us)
{
    uint64_t told_ms;

    if (unpack_uint(unpack_find(answer, "clock_ms"), RPC_TIME_MAX, &told_ms))
        remote_clock_sample(&link->clock, told_ms, asked_us / 1000, turn->now_us / 1000);
    if (unpack_uint(unpack_find(answer, "unix_ms"), CALLERS_TIME_MS_MAX, &told_ms))
        callers_follow_node(&turn->client->callers, told_ms, asked_us, turn->now_us);
}

void timing_answer(struct client_turn *turn, struct link *link, const struct rpc_response *response)
{
    CLEANUP(unpacked_fini) struct unpacked unpacked;
    const bool readable = unpack_part(&unpacked, response->result);
    const struct endpoints *endpoints = &turn->client->endpoints;
    unsigned index;

    if (link->clock_asked_us && readable)
        timing_note_clocks(turn, link, &unpacked.root, link->clock_asked_us);
    if (link->clock_asked_us && endpoints_link(endpoints, link->id, &index) &&
        endpoints->at[index].round_trip.samples > 0)
        round_trip_add(&endpoints->at[index].round_trip,
                       (turn->now_us - link->clock_asked_us) / 1000);
    link->clock_asked_us = 0;
    resume_writes(&turn->client->pending, link);
}

/* Returns by how much a deadline that is translated to the node's clock may be too early. */
static uint64_t error_ms_of(const struct remote_clock *clock, uint64_t now_us)
{
    return (uint64_t)(clock->ahead_max_ms - clock->ahead_min_ms) +
           (now_us / 1000 - clock->sampled_ms) / DRIFT_DIVISOR;
}

static bool is_vague(const struct remote_clock *clock, uint64_t now_us, uint64_t spare_us)
{
    return error_ms_of(clock, now_us) > MIN(spare_us / 1000 + 1, (uint64_t)CLIENT_GRACE_US / 1000);
}

static uint64_t spare_us_of(const struct client_turn *turn, const struct pending *pending)
{
    return (pending->deadline_us - turn->now_us) / 4;
}

/* Pauses the request until the node has told its clock, but only briefly. */
static void await_clock(struct client_turn *turn, struct pending *pending, struct link *link)
{
    timing_ask(turn, link);
    pending->clock_waits++;
    pending->link = link->id;
    dispatch_pause(turn, pending, MIN(spare_us_of(turn, pending), CLIENT_SILENCE_US));
}

bool timing_postpones(struct client_turn *turn, struct pending *pending, struct link *link)
{
    if (!link->clock.known || pending->clock_waits == CLOCK_WAITS_MAX ||
        !is_vague(&link->clock, turn->now_us, spare_us_of(turn, pending)))
        return false;
    await_clock(turn, pending, link);
    return true;
}

static void set_deadline(struct pending *pending, const struct link *link)
{
    struct rpc_options *options = &pending->request.options;

    options->deadline_ms = remote_clock_earliest(&link->clock, pending->deadline_us / 1000);
    options->set |= RPC_OPTION_DEADLINE_MS;
}

void timing_set_options(struct client_turn *turn, struct pending *pending, struct link *link)
{
    struct rpc_options *options = &pending->request.options;

    pending->clock_waits = 0;
    options->set &= ~(RPC_OPTION_DEADLINE_MS | RPC_OPTION_SENT_MS | RPC_OPTION_AFTER_US);
    if (!link->clock.known)
        return;
    if (remote_clock_due(&link->clock, turn->now_us / 1000))
        timing_ask(turn, link);
    set_deadline(pending, link);
    if (pending->request.method == RPC_DROP || pending->request.method == RPC_CHANGE ||
        pending_on_register(pending))
        return;
    options->sent_ms = remote_clock_latest(&link->clock, pending->submitted_us / 1000);
    options->set |= RPC_OPTION_SENT_MS;
    if (options->after_us)
        options->set |= RPC_OPTION_AFTER_US;
}

void timing_set_read_deadline(struct client_turn *turn, struct pending *pending, struct link *link)
{
    pending->request.options.set &= ~RPC_OPTION_DEADLINE_MS;
    if (!link->clock.known)
        return;
    if (remote_clock_due(&link->clock, turn->now_us / 1000))
        timing_ask(turn, link);
    if (is_vague(&link->clock, turn->now_us, spare_us_of(turn, pending)))
        return;
    set_deadline(pending, link);
}

bool timing_came_late(const struct client_turn *turn, const struct pending *pending,
                      const struct link *link)
{
    return (pending->request.options.set & RPC_OPTION_DEADLINE_MS) &&
           turn->now_us + (error_ms_of(&link->clock, turn->now_us) + 1) * 1000 >=
               pending->deadline_us;
}

void timing_note_timestamp(struct client *client, const struct pending *pending,
                           uint64_t timestamp_us)
{
    /* The timestamp may also go down. A node answers with less than `after_us` if that came from a
     * clock that was far ahead. */
    if (timestamp_us > client->timestamp_us ||
        pending->request.options.after_us == client->timestamp_us)
        client->timestamp_us = timestamp_us;
}

bool timing_await_rate_limit(struct client_turn *turn, struct pending *pending)
{
    /* A pause must leave TURN_MARGIN_US before the deadline, for the attempt itself. */
    enum { TURN_MS_MAX = 86400000, TURN_MARGIN_US = 50 * 1000 };
    const int64_t after_ms = pending->reply.retry_after_ms;

    if (!reply_has_reason(&pending->reply, REASON_RATE_LIMIT))
        return false;
    turn->client->rate_limited = true;
    if (after_ms < 0 || after_ms > TURN_MS_MAX || pending->once ||
        turn->now_us + (uint64_t)after_ms * 1000 + TURN_MARGIN_US >= pending->deadline_us)
        return false;
    pending->attempts--;
    pending->read_repeats++;
    pending_clear_reply(pending);
    dispatch_pause(turn, pending, (uint64_t)MAX(after_ms, INT64_C(1)) * 1000);
    return true;
}

bool timing_has_deadline(const struct pending *pending)
{
    return pending_sends_write(pending) || pending->request.method == RPC_DROP;
}

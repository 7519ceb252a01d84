/* SPDX-License-Identifier: Apache-2.0
 *
 * Handles a client's `touched` request. The node keeps nothing between two requests, because the
 * cursor has the place of every loop. So the client may go on at another node. */
#include "node/cluster/region_sets.h"
#include "node/touched/roll.h"
#include "node/touched/touched.h"
#include "proto/base/memory.h"

enum {
    HOLD_MS = 450,
    HOLD_ROUND_TRIPS = 10, /* so many round trips between regions are added to HOLD_MS */
    /* Once a quorum has answered, a poll waits so long for the other loops, plus two round trips
     * between regions. A loop that misses the beginning of a watch never counts, and during a hold,
     * commits wait too. */
    PATIENCE_MS = 100,
    FIRST_PATIENCE_MS = 1000,
    HELD_PATIENCE_MS = 20,
    DEADLINE_MS = 2500,
    ANSWER_BYTES = 2 << 20,
    POLLS_MAX = 16, /* for each kind of holder */
};

struct poll {
    struct epoch *epoch;
    struct roll roll;
    unsigned waiting; /* the questions that are under way */
    uint64_t patient_until_ms, deadline_ms;

    uint64_t client, begun_us;
    uint32_t id;
    enum holder holder;
    bool begins;

    /* for the answer */
    struct buffer guests;
    bool more, used;
    uint32_t hold_ms, rest_ms;
};

/* --- the end --- */

static void poll_free(struct poll *poll)
{
    for (unsigned i = 0; i < poll->roll.count; i++) {
        if (poll->roll.loops[i].call)
            call_abandon(poll->roll.loops[i].call);
    }
    roll_fini(&poll->roll);
    epoch_free(poll->epoch);
    buffer_fini(&poll->guests);
    mem_free(poll);
}

static void pack_answer(const struct poll *poll, struct buffer *answer)
{
    CLEANUP(buffer_fini) struct buffer cursor = {0};

    roll_append_cursor(&poll->roll, &cursor);
    rpc_answer_begin(answer, poll->id);
    pack_map(answer, 8);
    pack_entry_uint(answer, "state", roll_state(&poll->roll));
    pack_entry_bin(answer, "cursor", buffer_bytes(&cursor));
    pack_entry_bin(answer, "registers", buffer_bytes(&poll->guests));
    pack_entry_bool(answer, "more", poll->more);
    pack_entry_bool(answer, "used", poll->used);
    pack_entry_uint(answer, "regions",
                    (unsigned)__builtin_popcount(regions_with_owners(poll->epoch->from) |
                                                 regions_with_owners(poll->epoch->to)));
    pack_entry_uint(answer, "hold_ms", poll->hold_ms);
    pack_entry_uint(answer, "rest_ms", poll->rest_ms);
}

static bool is_over(const struct poll *poll, uint64_t now_ms)
{
    if (poll->waiting == 0 || now_ms >= poll->deadline_ms)
        return true;
    if (now_ms >= poll->patient_until_ms)
        return roll_has_quorum(&poll->roll, STANDING_ANSWERED);
    return !poll->begins && roll_has_quorum(&poll->roll, STANDING_QUIET);
}

static void finish_if_over(struct touched *touched, struct poll *poll)
{
    struct clients *clients = touched->requests->clients;
    CLEANUP(buffer_fini) struct buffer answer = {0};
    struct client *client;

    if (!is_over(poll, clients->env->now_ms))
        return;
    pack_answer(poll, &answer);
    clients_count_answer(clients, (struct outcome){.client = poll->client, .method = RPC_TOUCHED},
                         poll->begun_us);
    clients_send(clients, poll->client, &answer, (struct after){0});
    if ((client = map_get(&clients->connections, poll->client)))
        client_answered(clients, client);
    (void)map_remove(&touched->polls, (uintptr_t)poll);
    touched->poll_counts[poll->holder]--;
    poll_free(poll);
}

static void take_answer(struct poll *poll, unsigned index, const struct touch_answer *answer)
{
    poll->used |= answer->used;
    poll->rest_ms = MAX(poll->rest_ms, answer->rest_ms);
    if (!roll_take_answer(&poll->roll, index, answer))
        return;
    poll->more |= answer->more;
    buffer_append(&poll->guests, answer->guests.data, answer->guests.size);
}

void touched_end_call(struct touched *touched, const struct arrival *end)
{
    struct poll *poll = end->call.owner;
    struct touch_answer answer;

    if (end->call.kind != CALL_PLAIN || touched_end_relay(touched, end))
        return;
    poll->roll.loops[end->call.target].call = NULL;
    poll->waiting--;
    if (end->message && touch_answer_decode(end->message->payload, &answer))
        take_answer(poll, end->call.target, &answer);
    finish_if_over(touched, poll);
}

void touched_tick(struct touched *touched)
{
    MAP_FOR_EACH (struct poll, poll, &touched->polls)
        finish_if_over(touched, poll);
}

void touched_fini(struct touched *touched)
{
    MAP_FOR_EACH (struct poll, poll, &touched->polls)
        poll_free(poll);
    map_fini(&touched->polls);
    map_free_values(&touched->relays);
}

/* --- the beginning --- */

static void list_loops(const struct peers *peers, struct poll *poll)
{
    const struct node_config *config = &peers->env->config;
    const struct layout *layout = poll->epoch->from;
    CLEANUP(mem_freep) unsigned *counts = mem_alloc(layout->member_count * sizeof(*counts));

    for (unsigned i = 0; i < layout->member_count; i++) {
        counts[i] = layout->members[i].id == config->node_id ? config->loops
                                                             : MAX(peers->by_member[i].loops, 1U);
    }
    poll->roll =
        (struct roll){.from = layout, .to = poll->epoch->to, .changed = poll->epoch->changed};
    roll_init(&poll->roll, counts);
}

/* Returns the longest round trip to another region, or 0 if there is none. */
static uint32_t far_ms_of(const struct peers *peers, const struct layout *layout)
{
    uint32_t far_ms = 0;

    for (unsigned i = 0; i < layout->member_count; i++) {
        const struct peer *peer = peer_of(peers, layout->members[i].id);

        if (peer_usable(peer) && peer->path)
            far_ms = MAX(far_ms, peer->round_trip.ms);
    }
    return far_ms;
}

static void set_times(const struct requests *requests, struct poll *poll,
                      const struct rpc_request *request, enum touched_hold hold)
{
    const uint32_t far_ms = far_ms_of(requests->peers, poll->epoch->from);
    const uint64_t now_ms = requests->env->now_ms;
    const bool holds =
        hold == TOUCHED_HOLD || now_ms < requests->transactions.holds[poll->holder].until_ms;
    const uint64_t patience_ms = holds ? HELD_PATIENCE_MS : PATIENCE_MS;

    poll->begun_us = requests->env->now_us;
    poll->hold_ms = HOLD_MS + HOLD_ROUND_TRIPS * far_ms;
    poll->patient_until_ms =
        now_ms + (poll->begins ? FIRST_PATIENCE_MS : patience_ms) + 2 * (uint64_t)far_ms;
    poll->deadline_ms = now_ms + MIN(request->options.timeout_ms / 2, (uint32_t)DEADLINE_MS);
}

/* Void loops are asked too, because they must hold commits. */
static void ask_loops(struct peers *peers, struct poll *poll, struct touch_question question)
{
    CLEANUP(buffer_fini) struct buffer payload = {0};

    for (unsigned i = 0; i < poll->roll.count; i++) {
        struct roll_loop *loop = &poll->roll.loops[i];
        struct message message = {.kind = MESSAGE_FIND_TOUCHES, .cluster_id = poll->epoch->cluster};

        question.mark = loop->mark;
        buffer_clear(&payload);
        touch_question_encode(&question, &payload);
        message.payload = buffer_bytes(&payload);
        loop->call =
            peers_call(peers, loop_for(peers, loop->mark.loop),
                       (struct call_for){CALL_PLAIN, poll, i}, &message, (struct after){0});
        poll->waiting += loop->call != NULL;
    }
}

/* Checks the named buckets, or chooses all that the token may read. Returns false after sending an
 * error. */
static bool fit_to_token(struct clients *clients, struct client *client,
                         const struct rpc_request *request, struct buffer *choice)
{
    const struct auth_token *token = client_token(clients, client);
    struct reader named = {.rest = buffer_bytes(choice)};
    struct rpc_request one = *request;
    bool is_prefix;

    while (token && choice_next(&named, &one.bucket, &is_prefix)) {
        if (!clients_allow(clients, client, &one))
            return false;
    }
    if (token && choice->size == 0)
        choice_append_token(choice, token);
    return true;
}

static struct poll *poll_new(struct touched *touched, struct client *client, uint32_t id,
                             enum holder holder)
{
    struct poll *poll = mem_alloc(sizeof(*poll));

    *poll = (struct poll){.epoch = epoch_ref(touched->requests->cluster->epoch),
                          .client = client->id,
                          .id = id,
                          .holder = holder};
    map_set(&touched->polls, (uintptr_t)poll, poll);
    touched->poll_counts[holder]++;
    client_owe_answer(client);
    list_loops(touched->requests->peers, poll);
    return poll;
}

void touched_begin(struct touched *touched, struct client *client,
                   const struct rpc_request *request)
{
    struct requests *requests = touched->requests;
    const struct auth_token *token = client_token(requests->clients, client);
    const enum holder holder = token && token->prefix_count > 0 ? HOLDER_OF_SOME : HOLDER_OF_ALL;
    CLEANUP(buffer_fini) struct buffer choice = {0};
    struct touched_parameter parameter;
    struct poll *poll;

    if (!touched_parameter_decode(request->value, &choice, &parameter)) {
        requests_refuse(requests, client->id, request, RPC_BAD_REQUEST,
                        "touched takes [buckets, cursor, hold], with at most 64 buckets");
        return;
    }
    if (touched->poll_counts[holder] >= POLLS_MAX) {
        requests_refuse(requests, client->id, request, RPC_OVERLOADED,
                        "too many backups ask this node at once; try again");
        return;
    }
    if (!fit_to_token(requests->clients, client, request, &choice))
        return;
    poll = poll_new(touched, client, request->id, holder);
    poll->begins = parameter.cursor.size == 0;
    roll_take_cursor(&poll->roll, parameter.cursor);
    set_times(requests, poll, request, parameter.hold);
    ask_loops(requests->peers, poll,
              (struct touch_question){.begins = poll->begins,
                                      .hold = parameter.hold,
                                      .holder = holder,
                                      .hold_ms = poll->hold_ms,
                                      .size_max = ANSWER_BYTES / poll->roll.count + 1,
                                      .choice = buffer_bytes(&choice)});
    finish_if_over(touched, poll);
}

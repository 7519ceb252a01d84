/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks a client's request, and answers it when its poll has ended. */
#include "node/cluster/region_sets.h"
#include "node/cutting/poll.h"
#include "proto/base/bits.h"
#include "proto/base/memory.h"

enum { POLLS_MAX = 16 }; /* for each kind of token */

/* The tool of 0.15 takes the error `unknown_method` for a cluster without transactions. From this
 * answer it learns that its tracking of writes is lost, and marks its backup if transactions are in
 * use. */
static void pack_touched(const struct cut_answer *answer, struct buffer *packed)
{
    enum { TRACKING_LOST = 3 };

    pack_map(packed, 8);
    pack_entry_uint(packed, "state", TRACKING_LOST);
    pack_entry_bin(packed, "cursor", bytes_of_string("none"));
    pack_entry_bin(packed, "registers", bytes_of(NULL, 0));
    pack_entry_bool(packed, "more", false);
    pack_entry_bool(packed, "used", answer->used);
    pack_entry_uint(packed, "regions", answer->regions);
    pack_entry_uint(packed, "hold_ms", 0);
    pack_entry_uint(packed, "rest_ms", 0);
}

void poll_answer(struct cutting *cutting, struct poll *poll)
{
    struct clients *clients = cutting->requests->clients;
    CLEANUP(buffer_fini) struct buffer packed = {0};
    CLEANUP(buffer_fini) struct buffer cursor = {0};
    struct cut_answer answer = poll->answer;
    struct client *client;

    if (poll->step != CUT_ASK && (poll->step != CUT_BEGIN || answer.state == CUT_KEPT))
        roll_append_cursor(&poll->roll, &cursor);
    answer.cursor = buffer_bytes(&cursor);
    answer.formers = buffer_bytes(&poll->formers);
    answer.regions =
        BITS_COUNT(regions_with_owners(poll->epoch->from) | regions_with_owners(poll->epoch->to));
    answer.layout = poll->roll.layout->digest;
    answer.enough = roll_enough(&poll->roll);
    rpc_answer_begin(&packed, poll->id);
    if (poll->method == RPC_TOUCHED)
        pack_touched(&answer, &packed);
    else
        cut_answer_pack(&answer, &packed);
    clients_count_answer(clients, (struct outcome){.client = poll->client, .method = poll->method},
                         poll->begun_us);
    clients_send(clients, poll->client, &packed, (struct after){0});
    if ((client = map_get(&clients->connections, poll->client)))
        client_answered(clients, client);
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

void cutting_begin(struct cutting *cutting, struct client *client,
                   const struct rpc_request *request)
{
    struct requests *requests = cutting->requests;
    const struct auth_token *token = client_token(requests->clients, client);
    const enum cut_kind kind = token && token->prefix_count > 0 ? CUT_OF_SOME : CUT_OF_ALL;
    CLEANUP(buffer_fini) struct buffer choice = {0};
    struct cut_parameter parameter = {.step = CUT_ASK};
    struct poll *poll;

    if (request->method == RPC_CUT && !cut_parameter_decode(request->value, &choice, &parameter)) {
        requests_refuse(requests, client->id, request, RPC_BAD_REQUEST,
                        "cut takes [buckets, step, cursor, names], with at most 64 buckets, and "
                        "at most 4096 names in 1 MiB");
        return;
    }
    if (cutting->poll_counts[kind] >= POLLS_MAX) {
        requests_refuse(requests, client->id, request, RPC_OVERLOADED,
                        "too many backups ask this node at once; try again");
        return;
    }
    if (!fit_to_token(requests->clients, client, request, &choice))
        return;
    poll = mem_alloc(sizeof(*poll));
    *poll = (struct poll){.step = parameter.step,
                          .kind = kind,
                          .client = client->id,
                          .begun_us = requests->env->now_us,
                          .id = request->id,
                          .timeout_ms = request->options.timeout_ms,
                          .method = request->method};
    buffer_append(&poll->choice, choice.data, choice.size);
    client_owe_answer(client);
    poll_begin(cutting, poll, &parameter);
}

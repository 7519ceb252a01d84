/* SPDX-License-Identifier: Apache-2.0
 *
 * Answers the questions of a poll. A loop has links only to the loops that share partitions with
 * it, so each question first goes to the local loop that has such a link, and that passes it on. */
#include "node/cutting/poll.h"
#include "node/store/index/buckets.h"
#include "proto/base/memory.h"

/* A backup asks at least every five seconds, so one that reads without a question for this long
 * knows nothing of transactions. */
enum { UNASKED_MS = 15000 };

/* Where the answer to a question that was passed on must go. */
struct relay {
    uint64_t link, id;
};

/* An empty payload stands for silence. */
static void send_reply(struct cutting *cutting, struct relay to, struct bytes payload)
{
    peers_send(cutting->requests->peers, to.link,
               &(struct message){.kind = MESSAGE_CUT_REPLY, .id = to.id, .payload = payload},
               (struct after){0});
}

/* The index tells the registers of a bucket from others, but it knows no prefixes. */
static bool may_have_registers(const struct replica *replica, struct bytes choice)
{
    struct reader reader = {.rest = choice};
    struct bytes bucket;
    bool is_prefix;

    if (!(replica->files.features & feature_bit(FEATURE_REGISTERS)))
        return false;
    while (choice_next(&reader, &bucket, &is_prefix)) {
        if (is_prefix || store_bucket_records(replica->store, bucket, true) > 0)
            return true;
    }
    return choice.size == 0;
}

/* These three return whether the loop has a part in the cut. */

static bool begin_pause(struct replica *replica, const struct cut_question *question,
                        struct cut_reply *reply, struct buffer *homes)
{
    if (!cuts_may_take_part(replica))
        return false;
    intents_list_homes(replica, question->cut.choice, homes);
    reply->is_busy = homes->size > HOMES_BYTES_MAX || !cuts_pause(replica, &question->cut);
    reply->rest_ms = cuts_rest_ms(replica, question->cut.kind);
    return !reply->is_busy;
}

static bool continue_pause(struct replica *replica, const struct cut_question *question,
                           struct cut_reply *reply)
{
    struct cut *cut = cuts_find(replica, &question->cut);

    if (!cut || !cut->is_paused) {
        reply->is_busy = true;
        reply->rest_ms = cuts_rest_ms(replica, question->cut.kind);
        return false;
    }
    if (question->order == ORDER_PAUSE_HOMES)
        cut_pause_homes(cut, question->names);
    else
        cut_make(replica, cut, question->names);
    return true;
}

static bool fetch(struct replica *replica, const struct cut_question *question,
                  struct cut_reply *reply, struct buffer *formers)
{
    struct cut *cut = cuts_find(replica, &question->cut);

    if (!cut || cut->is_paused)
        return false;
    if (question->order == ORDER_FINISH && question->to.goal == NO_GOAL)
        cut_report_names(replica, cut, question->names);
    if (question->order == ORDER_FINISH)
        reply->goal = question->to.goal == NO_GOAL ? cut->reports.added : question->to.goal;
    if (cut->reports.failed ||
        !reports_fetch(&cut->reports, &reply->mark, reply->goal, question->size_max, formers))
        return false;
    reply->more = reply->mark < MIN(reply->goal, cut->reports.added);
    return true;
}

static bool obey(struct replica *replica, const struct cut_question *question,
                 struct cut_reply *reply, struct buffer *list)
{
    struct cut *cut;

    if (question->to.loops != replica->env->config.loops)
        return false;
    switch (question->order) {
    case ORDER_ASK:
        break;
    case ORDER_PAUSE:
        return begin_pause(replica, question, reply, list);
    case ORDER_PAUSE_HOMES:
    case ORDER_CUT:
        return continue_pause(replica, question, reply);
    case ORDER_FETCH:
    case ORDER_FINISH:
        return fetch(replica, question, reply, list);
    case ORDER_END:
        if ((cut = cuts_find(replica, &question->cut)))
            cut_end(replica, cut);
        break;
    }
    return false;
}

static void answer_question(struct cutting *cutting, const struct cut_question *question,
                            struct buffer *payload)
{
    struct replica *replica = cutting->requests->replica;
    CLEANUP(buffer_fini) struct buffer list = {0};
    struct cut_reply answer = {.mark = question->to.mark,
                               .goal = NO_GOAL,
                               .changed = replica->cluster->epoch->changed,
                               .lacks_registers =
                                   !may_have_registers(replica, question->cut.choice),
                               .used = replica_knows_transactions(replica)};

    cutting->asked_ms = replica->env->now_ms;
    cutting->unasked_ms = 0;
    answer.id = obey(replica, question, &answer, &list) ? question->cut.id : 0;
    answer.list = buffer_bytes(&list);
    cut_reply_encode(&answer, payload);
}

/* Returns false if the question cannot be sent. Clients' writes must not queue behind former
 * states. */
static bool pass_on(struct cutting *cutting, struct relay from, const struct message *request,
                    const struct cut_question *question)
{
    const bool fetches = question->order == ORDER_FETCH || question->order == ORDER_FINISH;
    struct peers *peers = cutting->requests->peers;
    struct peer *peer = peer_find(peers, question->to.member, question->to.loop);
    struct message message = {
        .kind = MESSAGE_CUT, .cluster_id = request->cluster_id, .payload = request->payload};
    struct relay *relay;

    if (!(from.link & LOCAL_LINK) || !peer_usable(peer))
        return false;
    relay = mem_alloc(sizeof(*relay));
    *relay = from;
    if (!peers_call(peers, peer, (struct call_for){fetches ? CALL_BULKY : CALL_PLAIN, relay, 0},
                    &message, (struct after){0})) {
        mem_free(relay);
        return false;
    }
    map_set(&cutting->relays, (uintptr_t)relay, relay);
    return true;
}

bool cutting_end_relay(struct cutting *cutting, const struct arrival *end)
{
    CLEANUP(mem_freep)
    struct relay *relay = map_remove(&cutting->relays, (uintptr_t)end->call.owner);

    if (relay)
        send_reply(cutting, *relay, end->message ? end->message->payload : bytes_of(NULL, 0));
    return relay != NULL;
}

void cutting_serve(struct cutting *cutting, uint64_t link, const struct message *request)
{
    const struct epoch *epoch = cutting->requests->cluster->epoch;
    const struct env *env = cutting->requests->env;
    const struct relay from = {link, request->id};
    CLEANUP(buffer_fini) struct buffer payload = {0};
    struct cut_question question;

    if (epoch && request->cluster_id == epoch->cluster &&
        cut_question_decode(request->payload, &question)) {
        const bool is_for_this_loop =
            question.to.member == env->config.node_id && question.to.loop == env->config.loop;

        if (!is_for_this_loop && pass_on(cutting, from, request, &question))
            return;
        if (is_for_this_loop && env->phase == NODE_SERVING)
            answer_question(cutting, &question, &payload);
    }
    send_reply(cutting, from, buffer_bytes(&payload));
}

void cutting_note_backup(struct cutting *cutting)
{
    const uint64_t now_ms = cutting->requests->env->now_ms;

    if (replica_knows_transactions(cutting->requests->replica) &&
        (cutting->asked_ms == 0 || now_ms > cutting->asked_ms + UNASKED_MS))
        cutting->unasked_ms = now_ms;
}

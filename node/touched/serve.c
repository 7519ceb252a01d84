/* SPDX-License-Identifier: Apache-2.0
 *
 * Answers the questions of a poll. A loop has links only to the loops that share partitions with
 * it, so each question first goes to the local loop that has such a link, and that passes it on. */
#include "node/touched/payloads.h"
#include "node/touched/touched.h"
#include "proto/base/memory.h"

/* A backup asks at least every five seconds, so one that reads without a question for this long has
 * no watch. */
enum { UNWATCHED_MS = 15000 };

/* Where the answer to a question that was passed on must go. */
struct relay {
    uint64_t link, id;
};

/* An empty payload stands for silence. */
static void reply(struct touched *touched, struct relay to, struct bytes payload)
{
    peers_send(touched->requests->peers, to.link,
               &(struct message){.kind = MESSAGE_TOUCHES_FOUND, .id = to.id, .payload = payload},
               (struct after){0});
}

/* Returns how long it takes until the next hold is granted. */
static uint32_t take_hold(struct requests *requests, const struct touch_question *question)
{
    struct hold *hold = &requests->transactions.holds[question->holder];
    struct env *env = requests->env;

    if (question->hold == TOUCHED_HOLD &&
        hold_begin(hold, env->now_ms, question->hold_ms, question->choice))
        env->counters.backup_holds++;
    if (question->hold == TOUCHED_RELEASE)
        hold_end(hold, env->now_ms);
    return (uint32_t)MIN(hold_rest_ms(hold, env->now_ms), (uint64_t)UINT32_MAX);
}

/* Returns false unless the list has every touch since the watch began. */
static bool read_list(const struct touched *touched, const struct touch_question *question,
                      uint64_t *ret_place, struct buffer *guests)
{
    struct replica *replica = touched->requests->replica;
    const struct env *env = replica->env;

    *ret_place = question->mark.place;
    if (question->mark.loops != env->config.loops || !unfinished_search_is_done(replica))
        return false;
    if (question->begins) {
        touches_forget_erased(&replica->touches, replica->store);
        *ret_place = touches_begin(&replica->touches, env->now_ms);
    } else if (question->mark.run != touched->run) {
        return false;
    }
    return touches_read(&replica->touches, env->now_ms, question->choice, question->size_max,
                        ret_place, guests);
}

static void answer_question(struct touched *touched, const struct touch_question *question,
                            struct buffer *payload)
{
    struct replica *replica = touched->requests->replica;
    CLEANUP(buffer_fini) struct buffer guests = {0};
    struct touch_answer answer = {.changed = replica->cluster->epoch->changed,
                                  .used = replica_knows_transactions(replica),
                                  .rest_ms = take_hold(touched->requests, question)};

    if (touched->run == 0)
        touched->run = prng_next(&replica->env->prng) | 1;
    touched->asked_ms = replica->env->now_ms;
    touched->unwatched_ms = 0;
    if (read_list(touched, question, &answer.place, &guests)) {
        answer.run = touched->run;
        answer.more = answer.place < touches_end(&replica->touches);
        answer.guests = buffer_bytes(&guests);
    }
    touch_answer_encode(&answer, payload);
}

/* Returns false if the question cannot be sent. */
static bool pass_on(struct touched *touched, struct relay from, const struct message *request,
                    const struct touch_mark *mark)
{
    struct peers *peers = touched->requests->peers;
    struct peer *peer = peer_find(peers, mark->member, mark->loop);
    struct message message = {.kind = MESSAGE_FIND_TOUCHES,
                              .cluster_id = request->cluster_id,
                              .payload = request->payload};
    struct relay *relay;

    if (!(from.link & LOCAL_LINK) || !peer_usable(peer))
        return false;
    relay = mem_alloc(sizeof(*relay));
    *relay = from;
    if (!peers_call(peers, peer, (struct call_for){CALL_PLAIN, relay, 0}, &message,
                    (struct after){0})) {
        mem_free(relay);
        return false;
    }
    map_set(&touched->relays, (uintptr_t)relay, relay);
    return true;
}

bool touched_end_relay(struct touched *touched, const struct arrival *end)
{
    CLEANUP(mem_freep)
    struct relay *relay = map_remove(&touched->relays, (uintptr_t)end->call.owner);

    if (relay)
        reply(touched, *relay, end->message ? end->message->payload : bytes_of(NULL, 0));
    return relay != NULL;
}

void touched_serve(struct touched *touched, uint64_t link, const struct message *request)
{
    const struct epoch *epoch = touched->requests->cluster->epoch;
    const struct env *env = touched->requests->env;
    const struct relay from = {link, request->id};
    CLEANUP(buffer_fini) struct buffer payload = {0};
    struct touch_question question;

    if (epoch && request->cluster_id == epoch->cluster &&
        touch_question_decode(request->payload, &question)) {
        const bool is_for_this_loop =
            question.mark.member == env->config.node_id && question.mark.loop == env->config.loop;

        if (!is_for_this_loop && pass_on(touched, from, request, &question.mark))
            return;
        if (is_for_this_loop && env->phase == NODE_SERVING)
            answer_question(touched, &question, &payload);
    }
    reply(touched, from, buffer_bytes(&payload));
}

void touched_note_backup(struct touched *touched)
{
    const uint64_t now_ms = touched->requests->env->now_ms;

    if (replica_knows_transactions(touched->requests->replica) &&
        (touched->asked_ms == 0 || now_ms > touched->asked_ms + UNWATCHED_MS))
        touched->unwatched_ms = now_ms;
}

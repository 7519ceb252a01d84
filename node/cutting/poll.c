/* SPDX-License-Identifier: Apache-2.0
 *
 * Asks all loops, and takes their replies. CUT_BEGIN needs two or three questions in a row, and
 * each other step needs one. */
#include "node/cutting/poll.h"

#include "proto/base/memory.h"

enum {
    /* A pause runs out after this time plus three round trips. So it takes less than half of a
     * timeout of 200 ms, even if the node that has asked for it dies. */
    PAUSE_MS = 75,
    PAUSE_ROUND_TRIPS = 3,
    /* A poll waits so long for all loops, plus some round trips, and then only for a quorum. During
     * a pause, writes wait too. */
    PATIENCE_MS = 100,
    PAUSED_PATIENCE_MS = 10,
    DEADLINE_MS = 2500,
    ANSWER_BYTES = 4 << 20,
};

static bool is_pausing(const struct poll *poll)
{
    return poll->order == ORDER_PAUSE || poll->order == ORDER_PAUSE_HOMES;
}

static uint32_t pause_ms_of(const struct poll *poll)
{
    return PAUSE_MS + PAUSE_ROUND_TRIPS * poll->round_trip_ms;
}

/* --- asking --- */

static void stop_waiting(struct poll *poll)
{
    for (unsigned i = 0; i < poll->roll.count; i++) {
        if (poll->roll.loops[i].call)
            call_abandon(TAKE(poll->roll.loops[i].call));
    }
    poll->waiting = 0;
}

static struct call *ask_loop(struct peers *peers, struct poll *poll, unsigned index,
                             enum order order, struct bytes names)
{
    const struct cut_question question = {.to = poll->roll.loops[index].mark,
                                          .order = order,
                                          .cut = {.id = poll->roll.id,
                                                  .kind = poll->kind,
                                                  .choice = buffer_bytes(&poll->choice),
                                                  .pause_ms = pause_ms_of(poll)},
                                          .size_max = ANSWER_BYTES / poll->roll.count + 1,
                                          .names = names};
    struct message message = {.kind = MESSAGE_CUT, .cluster_id = poll->epoch->cluster};
    CLEANUP(buffer_fini) struct buffer payload = {0};

    cut_question_encode(&question, &payload);
    message.payload = buffer_bytes(&payload);
    return peers_call(peers, loop_for(peers, question.to.loop),
                      (struct call_for){CALL_PLAIN, poll, index}, &message, (struct after){0});
}

/* Ends the cut at a loop that does not count, because it may still be pausing. */
static void dismiss(struct peers *peers, struct poll *poll, unsigned index)
{
    struct call *call = ask_loop(peers, poll, index, ORDER_END, bytes_of(NULL, 0));

    if (call)
        call_abandon(call);
    poll->roll.loops[index].standing = STANDING_VOID;
}

static void set_times(struct poll *poll, uint64_t now_ms)
{
    const uint64_t trip_ms = poll->round_trip_ms;

    if (is_pausing(poll)) {
        poll->patient_until_ms = now_ms + PAUSED_PATIENCE_MS + trip_ms + trip_ms / 4;
        poll->deadline_ms = poll->begun_us / 1000 + pause_ms_of(poll);
    } else {
        poll->patient_until_ms = now_ms + PATIENCE_MS + 2 * trip_ms;
        poll->deadline_ms = now_ms + MIN(poll->timeout_ms / 2, DEADLINE_MS);
    }
}

/* Asks the silent loops. The void ones are told to end the cut, which also shows them that the
 * backup's tool knows of transactions. */
static void ask_loops(struct peers *peers, struct poll *poll, enum order order, struct bytes names)
{
    assert(poll->waiting == 0);
    poll->order = order;
    set_times(poll, peers->env->now_ms);
    for (unsigned i = 0; i < poll->roll.count; i++) {
        struct roll_loop *loop = &poll->roll.loops[i];

        if (loop->standing == STANDING_VOID) {
            dismiss(peers, poll, i);
            continue;
        }
        loop->call =
            ask_loop(peers, poll, i, order, loop->mark.goal == NO_GOAL ? names : bytes_of(NULL, 0));
        poll->waiting += loop->call != NULL;
    }
}

/* --- the end of a question --- */

static void poll_free(struct poll *poll)
{
    stop_waiting(poll);
    roll_fini(&poll->roll);
    epoch_free(poll->epoch);
    buffer_fini(&poll->choice);
    buffer_fini(&poll->homes);
    map_fini(&poll->home_digests);
    buffer_fini(&poll->formers);
    mem_free(poll);
}

static void finish(struct cutting *cutting, struct poll *poll, enum cut_state state)
{
    poll->answer.state = state;
    poll_answer(cutting, poll);
    (void)map_remove(&cutting->polls, (uintptr_t)poll);
    cutting->poll_counts[poll->kind]--;
    poll_free(poll);
}

/* The loops that have paused must now rest too. If the next attempt came before that, they would
 * refuse it while the others pause, and so on in turns. */
static void fail_cut(struct cutting *cutting, struct poll *poll)
{
    const uint64_t took_us = cutting->requests->env->now_us - poll->begun_us;

    poll->answer.rest_ms += CUT_PAUSE_SHARE * MIN(took_us / 1000, (uint64_t)pause_ms_of(poll));
    for (unsigned i = 0; i < poll->roll.count; i++)
        dismiss(cutting->requests->peers, poll, i);
    finish(cutting, poll, poll->is_busy ? CUT_MISSED : CUT_UNREACHED);
}

/* Only the loops that have replied to every question so far may count. When ORDER_CUT is sent, they
 * have all begun their pause, and none of them has cut yet. That is the moment of the cut. */
static void continue_cut(struct cutting *cutting, struct poll *poll)
{
    struct peers *peers = cutting->requests->peers;
    const bool widens = poll->order == ORDER_PAUSE && poll->has_other_homes;

    for (struct roll_loop *loop = poll->roll.loops; loop < poll->roll.loops + poll->roll.count;
         loop++)
        loop->standing = loop->standing >= STANDING_ANSWERED ? STANDING_SILENT : STANDING_VOID;
    poll->answer.paused_ms = (peers->env->now_us - poll->begun_us + 999) / 1000;
    ask_loops(peers, poll, widens ? ORDER_PAUSE_HOMES : ORDER_CUT, buffer_bytes(&poll->homes));
}

static bool is_over(struct poll *poll, uint64_t now_ms)
{
    if (now_ms >= poll->patient_until_ms)
        poll->patient_until_ms = 0;
    return poll->waiting == 0 || now_ms >= poll->deadline_ms ||
           (poll->patient_until_ms == 0 && roll_has_quorum(&poll->roll, STANDING_ANSWERED));
}

static void advance(struct cutting *cutting, struct poll *poll)
{
    while (is_over(poll, cutting->requests->env->now_ms)) {
        const enum cut_state state = poll->step == CUT_END ? CUT_LOST : roll_state(&poll->roll);

        stop_waiting(poll);
        if (poll->step == CUT_BEGIN && state != CUT_KEPT) {
            fail_cut(cutting, poll);
            return;
        }
        if (!is_pausing(poll)) {
            finish(cutting, poll, state);
            return;
        }
        continue_cut(cutting, poll);
    }
}

/* --- replies --- */

static void take_homes(struct poll *poll, struct bytes homes)
{
    struct bytes name;

    for (struct reader reader = {.rest = homes}; cut_names_next(&reader, &name);) {
        if (map_get_number(&poll->home_digests, digest64(name)))
            continue;
        map_set_number(&poll->home_digests, digest64(name), 1);
        cut_names_append(&poll->homes, name);
        poll->has_other_homes |= !choice_has_register(buffer_bytes(&poll->choice), name);
    }
}

/* One former state may be as large as a record. If it does not fit, the loop keeps its mark, and
 * sends it again. */
static void take_formers(struct poll *poll, unsigned index, struct cut_reply reply)
{
    if (poll->formers.size > 0 && poll->formers.size + reply.list.size > 2 * ANSWER_BYTES) {
        reply.mark = poll->roll.loops[index].mark.mark;
        reply.list = bytes_of(NULL, 0);
        reply.more = true;
    }
    if (!roll_take_reply(&poll->roll, index, &reply))
        return;
    poll->answer.more |= reply.more;
    buffer_append(&poll->formers, reply.list.data, reply.list.size);
}

static void take_reply(struct poll *poll, unsigned index, struct cut_reply reply)
{
    poll->answer.used |= reply.used;
    poll->answer.registers |= !reply.lacks_registers;
    poll->answer.rest_ms = MAX(poll->answer.rest_ms, (uint64_t)reply.rest_ms);
    if (poll->order == ORDER_PAUSE && poll->homes.size + reply.list.size > HOMES_BYTES_MAX) {
        reply.id = 0;
        reply.is_busy = true;
    }
    poll->is_busy |= reply.is_busy;
    if (poll->order == ORDER_ASK || poll->order == ORDER_END)
        poll->roll.loops[index].standing = STANDING_ANSWERED;
    else if (poll->step != CUT_BEGIN)
        take_formers(poll, index, reply);
    else if (roll_take_reply(&poll->roll, index, &reply))
        take_homes(poll, reply.list);
}

void cutting_end_call(struct cutting *cutting, const struct arrival *end)
{
    struct poll *poll = end->call.owner;
    struct roll_loop *loop;
    struct cut_reply reply;

    if ((end->call.kind != CALL_PLAIN && end->call.kind != CALL_BULKY) ||
        cutting_end_relay(cutting, end))
        return;
    loop = &poll->roll.loops[end->call.target];
    loop->call = NULL;
    poll->waiting--;
    if (end->message && cut_reply_decode(end->message->payload, &reply))
        take_reply(poll, end->call.target, reply);
    else if (is_pausing(poll))
        loop->standing = STANDING_VOID;
    /* Writes must not wait for a cut that can no longer be made. */
    if (is_pausing(poll) && loop->standing == STANDING_VOID &&
        !roll_has_quorum(&poll->roll, STANDING_SILENT))
        poll->deadline_ms = 0;
    advance(cutting, poll);
}

/* --- the beginning --- */

static void list_loops(const struct peers *peers, struct poll *poll)
{
    const struct node_config *config = &peers->env->config;
    const struct layout *layout = epoch_read_layout(poll->epoch);
    CLEANUP(mem_freep) unsigned *counts = mem_alloc(layout->member_count * sizeof(*counts));

    for (unsigned i = 0; i < layout->member_count; i++) {
        const struct peer *peer = peer_of(peers, layout->members[i].id);

        counts[i] = layout->members[i].id == config->node_id ? config->loops
                                                             : MAX(peers->by_member[i].loops, 1U);
        if (peer_usable(peer))
            poll->round_trip_ms = MAX(poll->round_trip_ms, round_trip_far_ms(&peer->round_trip));
    }
    poll->roll = (struct roll){.layout = layout, .changed = poll->epoch->changed};
    roll_init(&poll->roll, counts);
}

void poll_begin(struct cutting *cutting, struct poll *poll, const struct cut_parameter *parameter)
{
    static const enum order orders[] = {[CUT_ASK] = ORDER_ASK,
                                        [CUT_BEGIN] = ORDER_PAUSE,
                                        [CUT_FETCH] = ORDER_FETCH,
                                        [CUT_FINISH] = ORDER_FINISH,
                                        [CUT_END] = ORDER_END};
    const bool has_cursor = poll->step != CUT_ASK && poll->step != CUT_BEGIN;
    struct requests *requests = cutting->requests;

    poll->epoch = epoch_ref(requests->cluster->epoch);
    map_set(&cutting->polls, (uintptr_t)poll, poll);
    cutting->poll_counts[poll->kind]++;
    list_loops(requests->peers, poll);
    if (has_cursor)
        roll_take_cursor(&poll->roll, parameter->cursor);
    for (unsigned i = 0; i < poll->roll.count; i++) {
        if (!has_cursor)
            poll->roll.loops[i].standing = STANDING_SILENT;
        if (poll->step != CUT_FINISH)
            poll->roll.loops[i].mark.goal = NO_GOAL;
    }
    if (poll->step == CUT_BEGIN)
        poll->roll.id = prng_next(&requests->env->prng) | 1;
    ask_loops(requests->peers, poll, orders[poll->step], parameter->names);
    advance(cutting, poll);
}

/* --- for the loop --- */

void cutting_wake(struct cutting *cutting)
{
    MAP_FOR_EACH (struct poll, poll, &cutting->polls)
        advance(cutting, poll);
}

uint64_t cutting_wake_ms(const struct cutting *cutting)
{
    uint64_t wake_ms = UINT64_MAX;

    if (cutting->polls.count == 0)
        return wake_ms;
    MAP_FOR_EACH (struct poll, poll, &cutting->polls) {
        wake_ms = MIN(wake_ms, poll->deadline_ms);
        if (poll->patient_until_ms != 0)
            wake_ms = MIN(wake_ms, poll->patient_until_ms);
    }
    return wake_ms;
}

void cutting_fini(struct cutting *cutting)
{
    MAP_FOR_EACH (struct poll, poll, &cutting->polls)
        poll_free(poll);
    map_fini(&cutting->polls);
    map_free_values(&cutting->relays);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes proposers compete and owners lag. Nodes disagree on the first owner only while links fail,
 * and a link delays all its messages alike, so the ordinary faults rarely cause the races of
 * rounds. Here a node can take a live owner for down, and single messages can be late. */
#include "node/cutting/payloads.h"
#include "node/requests/registers/private.h"
#include "proto/base/memory.h"
#include "proto/model/register_delta.h"
#include "repair/purge_private.h"
#include "tests/sim/world/cluster.h"

enum { POLL_US = 500, LATE_US_MAX = 8000, LAG_US_MAX = 40000, HOLD_US_MAX = 200000 };

struct late_frame {
    network_stream stream;
    unsigned from, to, kinds;
    size_t size;
    uint8_t bytes[];
};

static struct sim_cluster *running; /* NULL: the run has no registers */

void registers_watch_routing(struct sim_cluster *cluster)
{
    running = cluster;
}

bool registers_are_stormy(const struct sim_cluster *cluster)
{
    return !cluster->workload.faultless && (cluster->options.scripted || cluster->faults.running);
}

/* The linker sends the nodes' calls here (--wrap). */
bool real_target_down(const struct requests *requests, const struct request *request,
                      unsigned target) __asm__("__real_request_target_down");
bool doubted_target_down(const struct requests *requests, const struct request *request,
                         unsigned target) __asm__("__wrap_request_target_down");

bool doubted_target_down(const struct requests *requests, const struct request *request,
                         unsigned target)
{
    return real_target_down(requests, request, target) ||
           (running && rpc_method_is(request->method, RPC_ON_REGISTER) &&
            (int)target != request->preflist.self && registers_are_stormy(running) &&
            prng_chance(&running->registers.prng, running->registers.style.rival_per_million));
}

struct register_outcome
real_state_apply(struct register_state *state, const struct register_request *request,
                 const struct register_rules *rules) __asm__("__real_register_state_apply");
struct register_outcome
watched_state_apply(struct register_state *state, const struct register_request *request,
                    const struct register_rules *rules) __asm__("__wrap_register_state_apply");

struct register_outcome watched_state_apply(struct register_state *state,
                                            const struct register_request *request,
                                            const struct register_rules *rules)
{
    const struct register_outcome outcome = real_state_apply(state, request, rules);

    if (running)
        register_checker_applied(running, &request->id, outcome.changed);
    return outcome;
}

static bool forces_comparison(void)
{
    return running && running->options.comparisons && prng_chance(&running->registers.prng, 900000);
}

bool real_finds_full(const struct requests *requests,
                     const struct proposer *proposer) __asm__("__real_asking_finds_owners_full");
bool feigned_finds_full(const struct requests *requests,
                        const struct proposer *proposer) __asm__("__wrap_asking_finds_owners_full");

/* Disks that are really full refuse the writes with which a comparison could race. */
bool feigned_finds_full(const struct requests *requests, const struct proposer *proposer)
{
    return real_finds_full(requests, proposer) || forces_comparison();
}

enum round_result real_result(const struct round *round) __asm__("__real_round_result");
enum round_result doubted_result(const struct round *round) __asm__("__wrap_round_result");

/* Most read rounds fail as if they had met a stray promise, so that comparisons answer the gets. */
enum round_result doubted_result(const struct round *round)
{
    const enum round_result result = real_result(round);

    return result == ROUND_AGREED && round->kind == ROUND_READ && forces_comparison() &&
                   registers_are_stormy(running)
               ? ROUND_REJECTED
               : result;
}

void real_answer(struct requests *requests,
                 struct proposer *proposer) __asm__("__real_cohort_answer");
void watched_answer(struct requests *requests,
                    struct proposer *proposer) __asm__("__wrap_cohort_answer");

void watched_answer(struct requests *requests, struct proposer *proposer)
{
    if (running)
        running->register_checker.compared += proposer->round.kind == ROUND_COMPARE;
    real_answer(requests, proposer);
}

/* The messages that are held only in runs with a certain feature. */
static unsigned kinds_of_features(enum message_kind kind)
{
    if (running->options.queries && (kind == MESSAGE_READ || kind == MESSAGE_APPLY))
        return kind == MESSAGE_READ ? HOLD_READS : HOLD_APPLIES;
    if (running->options.transactions && (kind == MESSAGE_FORWARD || kind == MESSAGE_FORWARDED))
        return HOLD_FORWARDS;
    return 0;
}

/* Loops often cut at different times. Other messages are seldom late, or most pauses would run
 * out. */
static bool cut_is_late(const struct message *message)
{
    struct cut_question question;
    const bool cuts = message->kind == MESSAGE_CUT &&
                      cut_question_decode(message->payload, &question) &&
                      question.order == ORDER_CUT;

    return prng_chance(&running->cuts.prng, cuts ? 300000 : 30000);
}

/* enum register_hold */
static unsigned kinds_of(struct bytes content)
{
    struct register_record record;
    struct message message;

    if (!message_decode(content, &message))
        return 0;
    if (message.kind == MESSAGE_JOIN && register_is_delta(message.object))
        return HOLD_ACCEPTS;
    if (message.kind == MESSAGE_JOIN)
        return register_decode(message.object, &record) && record.step > 0 ? HOLD_ACCEPTS
                                                                           : HOLD_QUESTIONS;
    if (message.kind == MESSAGE_JOINED)
        return HOLD_REPLIES;
    if (message.kind == MESSAGE_PURGE && message.payload.data[0] == PURGE_COMMIT)
        return HOLD_COMMITS;
    if (message.kind == MESSAGE_CUT || message.kind == MESSAGE_CUT_REPLY)
        return cut_is_late(&message) ? HOLD_CUTS : 0;
    return message.kind == MESSAGE_EXCHANGED ? HOLD_REPAIR : kinds_of_features(message.kind);
}

static bool is_held(const struct sim_cluster *cluster, unsigned from, unsigned to, unsigned kinds)
{
    return cluster->registers.holds[from][to].kinds & kinds &&
           cluster->heap.now_us < cluster->registers.holds[from][to].until_us;
}

static void plan(struct sim_cluster *cluster, struct late_frame *frame, uint64_t after_us)
{
    heap_push(&cluster->heap, (struct heap_event){.at_us = cluster->heap.now_us + after_us,
                                                  .kind = CLUSTER_REGISTERS_KIND + REGISTERS_FRAME,
                                                  .node = frame->to,
                                                  .data = frame});
}

/* For a while only the proposer has its proposal, and other owners can read past it. */
static void strand(struct sim_cluster *cluster, unsigned from)
{
    struct registers *registers = &cluster->registers;
    const uint64_t until_us = cluster->heap.now_us + prng_below(&registers->prng, HOLD_US_MAX);

    for (unsigned to = 0; to < DRIVER_NODES; to++) {
        registers->holds[from][to].kinds = HOLD_ACCEPTS | HOLD_REPAIR;
        registers->holds[from][to].until_us = until_us;
    }
    registers_notice_stranded(cluster, from);
}

/* For a while this owner gets no writes of plain keys. */
static void let_lag(struct sim_cluster *cluster, unsigned to)
{
    struct registers *registers = &cluster->registers;
    const uint64_t until_us = cluster->heap.now_us + prng_below(&registers->prng, LAG_US_MAX);

    for (unsigned from = 0; from < DRIVER_NODES; from++) {
        registers->holds[from][to].kinds = HOLD_APPLIES;
        registers->holds[from][to].until_us = until_us;
    }
}

bool registers_delay(struct sim_cluster *cluster, unsigned from, unsigned to, network_stream stream,
                     struct bytes content)
{
    struct registers *registers = &cluster->registers;
    const uint32_t late_per_million = registers->style.late_per_million;
    const unsigned kinds =
        running && to < DRIVER_NODES && registers_are_stormy(cluster) ? kinds_of(content) : 0;
    struct late_frame *frame;

    if (kinds == 0)
        return false;
    if (prng_chance(&registers->prng, late_per_million / 8)) {
        registers->holds[from][to].kinds = (unsigned)prng_next(&registers->prng);
        registers->holds[from][to].until_us =
            cluster->heap.now_us + prng_below(&registers->prng, HOLD_US_MAX);
    }
    if (kinds == HOLD_ACCEPTS && prng_chance(&registers->prng, late_per_million / 4))
        strand(cluster, from);
    if (kinds == HOLD_APPLIES && queries_want_lag(cluster, to, content))
        let_lag(cluster, to);
    if (kinds != HOLD_CUTS && !is_held(cluster, from, to, kinds) &&
        !prng_chance(&registers->prng, late_per_million))
        return false;
    frame = mem_alloc(sizeof(*frame) + content.size);
    *frame = (struct late_frame){stream, from, to, kinds, content.size};
    memcpy(frame->bytes, content.data, content.size);
    plan(cluster, frame,
         prng_below(&registers->prng, kinds == HOLD_CUTS ? LAG_US_MAX : LATE_US_MAX));
    return true;
}

void registers_deliver(struct sim_cluster *cluster, const struct heap_event *event)
{
    struct late_frame *frame = event->data;

    if (is_held(cluster, frame->from, frame->to, frame->kinds)) {
        plan(cluster, frame, POLL_US + prng_below(&cluster->registers.prng, LATE_US_MAX));
        return;
    }
    driver_send_frame(&cluster->driver, frame->from, frame->stream,
                      bytes_of(frame->bytes, frame->size));
    mem_free(frame);
}

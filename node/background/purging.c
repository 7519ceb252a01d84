/* SPDX-License-Identifier: Apache-2.0
 *
 * Drives repair/purge.h: sends its questions, answers those of other leaders, and erases the
 * records on which all have agreed, or strips their old metadata. */
#include "node/background/private.h"
#include "node/store/index/expiry_notices.h"
#include "proto/base/memory.h"

/* Where an answer goes. */
struct asker {
    uint64_t link; /* 0: this loop has asked itself */
    uint64_t id;   /* of the message, or the question's number */
};

/* Only this many records are stripped at once. The locks and reads of a whole portion would not fit
 * into the processor's cache. */
enum { STRIPS_TOGETHER = 32 };

/* The records whose old metadata is being removed, in response to one question. */
struct strip_portion {
    LIST_ENTRY(strip_portion) in_list;
    struct asker asker;
    struct purge_answer answer;
    unsigned begun, ended;
    struct strip_op {
        struct replica_op op;
        struct strip_portion *portion;
        uint64_t hash;
    } ops[STRIPS_TOGETHER];
};

static bool is_working(const struct background *background)
{
    return background->purge && background_works(background);
}

/* --- the callbacks of repair/purge.h --- */

static bool partition_votes(const void *context, unsigned partition)
{
    const struct background *background = context;

    return replica_votes(background->replica, &(struct store_key){.partition = partition});
}

static bool locked(const void *context, uint64_t position)
{
    const struct background *background = context;

    return replica_locked(background->replica, &(struct store_key){.position = position});
}

static void agreed(const void *context, uint64_t position)
{
    replica_note_purge(((const struct background *)context)->replica, position);
}

static uint64_t horizon(const void *context)
{
    return ((const struct background *)context)->replica->horizon.epoch;
}

static uint64_t lost_in(const void *context)
{
    return ((const struct background *)context)->replica->horizon.lost_in;
}

static unsigned loops_of(const void *context, uint64_t id)
{
    const struct peer *peer = peer_of(((const struct background *)context)->peers, id);

    return peer ? peer->loops : 0;
}

/* --- answers --- */

static void take_purge_answer(struct background *background, unsigned number, struct bytes answer)
{
    const struct purge_findings findings = purge_take(background->purge, number, answer);

    assert(findings.kept + findings.dropped <= PURGE_PORTION_MAX);
    if (findings.hintless)
        horizon_advance(background->replica, findings.hintless, findings.reports);
    for (unsigned i = 0; i < findings.kept; i++)
        store_confirm_record(background->replica->store, &findings.items[i]);
    if (findings.dropped == 0 ||
        replica_erase(background->replica, findings.items + findings.kept, findings.dropped) != 0)
        return;
    for (unsigned i = 0; i < findings.dropped; i++)
        votes_lose_key(background->replica, findings.items[findings.kept + i].position);
}

static void send_purge_answer(struct background *background, struct asker asker,
                              struct bytes answer)
{
    const struct message message = {.kind = MESSAGE_PURGED, .id = asker.id, .payload = answer};

    if (asker.link)
        peers_send(background->peers, asker.link, &message, (struct after){0});
    else
        take_purge_answer(background, (unsigned)asker.id, answer);
}

static void strip_portion_free(struct strip_portion *portion)
{
    LIST_REMOVE(portion, in_list);
    buffer_fini(&portion->answer.bytes);
    mem_free(portion);
}

static void begin_next_strip(struct background *background, struct strip_op *strip)
{
    const struct merkle_item *item = &strip->portion->answer.items[strip->portion->begun++];

    assert(strip->portion->begun <= strip->portion->answer.count);
    strip->op.key.position = item->position;
    strip->op.key.fingerprint = item->fingerprint;
    strip->hash = item->hash;
    replica_begin(background->replica, &strip->op);
}

static void strip_run(void *owner, struct replica_op *op, int outcome,
                      const struct store_record *found)
{
    struct background *background = owner;
    struct strip_op *strip = CONTAINER_OF(op, struct strip_op, op);
    struct strip_portion *portion = strip->portion;
    const struct purge_answer *answer = &portion->answer;

    assert(op->exclusive);
    assert(portion->ended < portion->begun);
    /* The key may have been written since the commit. */
    if (outcome == 0 && is_working(background) && found->sequence < answer->mark &&
        merkle_hash(op->key.position, found->object) == strip->hash) {
        background->env->counters.stripped +=
            replica_strip(background->replica, found, answer->wall_ms) == 0;
    }
    if (portion->begun < answer->count && is_working(background))
        begin_next_strip(background, strip);
    if (++portion->ended < portion->begun)
        return;
    send_purge_answer(background, portion->asker, buffer_bytes(&answer->bytes));
    strip_portion_free(portion);
}

/* Takes ownership of the answer's bytes. */
static void begin_strips(struct background *background, struct asker asker,
                         const struct purge_answer *answer)
{
    struct strip_portion *portion = mem_alloc(sizeof(*portion));

    assert(answer->count > 0 && answer->count <= PURGE_PORTION_MAX);
    LIST_INSERT_HEAD(&background->strips, portion, in_list);
    portion->asker = asker;
    portion->answer = *answer;
    for (unsigned i = 0; i < STRIPS_TOGETHER && i < answer->count; i++) {
        portion->ops[i] = (struct strip_op){
            .op = {.key.nameless = true, .exclusive = true, .run = strip_run, .owner = background},
            .portion = portion};
        begin_next_strip(background, &portion->ops[i]);
    }
}

static void serve_question(struct background *background, struct asker asker, struct bytes question)
{
    struct purge_answer answer = {0};

    if (is_working(background))
        purge_answer(background->purge, question, &answer);
    replica_note_purge_mark(background->replica, answer.mark);
    assert(answer.count == 0 || answer.mark != 0);
    if (answer.count > 0 && answer.kind == PURGE_STRIP) {
        begin_strips(background, asker, &answer);
        return;
    }
    if (answer.count > 0 && replica_erase(background->replica, answer.items, answer.count) == 0)
        background->env->counters.purged += answer.count;
    send_purge_answer(background, asker, buffer_bytes(&answer.bytes));
    buffer_fini(&answer.bytes);
}

void purging_question(struct background *background, uint64_t link, const struct message *message)
{
    const struct epoch *epoch = cluster_epoch_for(background->cluster, message);

    assert(link != 0);
    serve_question(background, (struct asker){link, message->id},
                   epoch ? message->payload : bytes_of(NULL, 0));
}

/* --- questions --- */

static bool call_member(struct background *background, const struct purge_question *question)
{
    struct peer *peer = peer_find(background->peers, question->id, question->loop);
    struct message message = {.kind = MESSAGE_PURGE, .payload = question->bytes};

    assert(question->id != background->env->config.node_id);
    cluster_stamp(background->cluster->epoch, &message);
    return peer_usable(peer) &&
           peers_call(background->peers, peer,
                      (struct call_for){CALL_PLAIN, background, question->number}, &message,
                      (struct after){0});
}

static void send_questions(struct background *background)
{
    for (struct purge_question question; purge_ask(background->purge, &question);) {
        if (question.id == background->env->config.node_id)
            serve_question(background, (struct asker){.id = question.number}, question.bytes);
        else if (!call_member(background, &question))
            take_purge_answer(background, question.number, bytes_of(NULL, 0));
    }
}

void purging_answer(struct background *background, unsigned number, const struct message *message)
{
    assert(background->purge);
    take_purge_answer(background, number, message ? message->payload : bytes_of(NULL, 0));
    send_questions(background);
}

/* --- time --- */

static void start_purging(struct background *background)
{
    const struct node_config *node = &background->env->config;
    const struct purge_config config = {.id = node->node_id,
                                        .loop = node->loop,
                                        .loops = node->loops,
                                        .delay_ms = node->purge_delay_ms,
                                        .source = store_purge_source(background->replica->store),
                                        .budget = &background->env->budget,
                                        .context = background,
                                        .votes = partition_votes,
                                        .locked = locked,
                                        .agreed = agreed,
                                        .horizon = horizon,
                                        .lost_in = lost_in,
                                        .loops_of = loops_of};

    assert(!background->purge);
    background->purge = purge_new(&config, background->cluster->epoch);
}

uint64_t purging_wake_ms(const struct background *background)
{
    return is_working(background) ? MAX(purge_wake_ms(background->purge), background->purged_ms + 1)
                                  : UINT64_MAX;
}

void purging_wake(struct background *background)
{
    assert(is_working(background));
    background->purged_ms = background->env->now_ms;
    if (background->replica->horizon.next == 0)
        purge_check_hints(background->purge);
    purge_tick(background->purge, background->env->now_ms, background->env->wall_ms,
               background->cluster->all_announced);
    send_questions(background);
}

void purging_tick(struct background *background)
{
    if (background->env->phase != NODE_SERVING)
        return;
    if (!background->purge)
        start_purging(background);
    store_limit_notices(background->replica->store, secondary_memory_left(background->replica));
    store_expire(background->replica->store, background->env->wall_ms);
    kept_deletes_tick(background->replica, compact_steps_awaits_expiry(&background->compact_steps));
    /* The other owners that lead purges would still keep their tombstones. */
    if (background->replica->kept_deletes.gives_way)
        purge_lead_all(background->purge);
    if (horizon_is_urgent(background->replica))
        purge_hurry_hints(background->purge);
    if (is_working(background))
        purging_wake(background);
}

struct purge_status purging_status(const struct background *background)
{
    return background->purge ? purge_status(background->purge) : (struct purge_status){0};
}

void purging_fini(struct background *background)
{
    while (!LIST_EMPTY(&background->strips))
        strip_portion_free(LIST_FIRST(&background->strips));
    purge_free(background->purge);
}

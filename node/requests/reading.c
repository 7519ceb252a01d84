/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads: carries out what the get machine asks for, answers gets, and sends the merged object to
 * whoever was behind. */
#include "node/requests/request.h"
#include "proto/memory.h"
#include "proto/token.h"

#include <stdio.h>

enum {
    HEDGE_COST = 1000,          /* of node->hedge_credit */
    HEDGE_CREDIT_PER_READ = 30, /* so 3 % of them may ask one more */
    HEDGE_CREDIT_MAX = 20000,
    BEHIND_COST = 1 << 30,  /* an owner that may have missed writes is asked last */
    LARGE_BYTES = 64 << 10, /* smaller gets are never given up for their size */
};

static void local_read_run(struct node *node, struct replica_op *op, int outcome,
                           const struct store_record *record)
{
    struct request *request = CONTAINER_OF(op, struct request, read.op);
    const struct local_read *read = &request->read;
    struct get_event event = {.kind = GET_REPLY,
                              .target = read->target,
                              .absent = outcome == STORE_E_ABSENT,
                              .caught_up = replica_votes(node, &op->key)};

    if (node->disk_failed) {
        event = (struct get_event){
            .kind = GET_FAILED, .target = read->target, .outcome = MESSAGE_DISK_FAILED};
    } else if (outcome == 0) {
        event.object = record->object;
    } else if (outcome != STORE_E_ABSENT) {
        event = (struct get_event){
            .kind = GET_FAILED, .target = read->target, .outcome = MESSAGE_UNREADABLE};
    }
    if (request->options.retry)
        event.applied = replica_took(node, &op->key, &request->name);
    assert(request->busy > 0);
    request_get_event(node, request, &event);
    request->busy--;
    if (request->done && request->busy == 0)
        request_release(node, request);
}

static void read_here(struct node *node, struct request *request, unsigned target)
{
    struct local_read *read = &request->read;
    bool owner = target < request->list.owner_count;

    assert(!read->op.run); /* what it answered needs no second look */
    read->target = target;
    read->op.key = (struct store_key){.space = owner ? STORE_OWN : STORE_HINT,
                                      .partition = request->partition,
                                      .position = request->position,
                                      .bucket = request->bucket,
                                      .key = request->key};
    read->op.run = local_read_run;
    request->busy++;
    replica_begin(node, &read->op);
}

static bool read_there(struct node *node, struct request *request, unsigned target, bool digest)
{
    struct message message = {.kind = MESSAGE_READ,
                              .layout = node->layout->digest,
                              .bucket = request->bucket,
                              .key = request->key,
                              .flags = digest ? MESSAGE_DIGEST : 0,
                              .timeout_ms = request_remaining_ms(node, request)};

    if (request->options.retry) {
        message.flags |= MESSAGE_REQUEST_ID;
        message.request_id = request->name;
    }
    request->get_calls[target] =
        peer_call(node, request_peer(node, request, target),
                  (struct call_for){CALL_GET, request, target}, &message, (struct after){0});
    return request->get_calls[target] != NULL;
}

void request_pack_values(struct node *node, const struct request *request,
                         const struct object *object, struct buffer *buffer)
{
    const struct version *few[REQUEST_FEW_VERSIONS], **shown = few;
    CLEANUP(mem_freep) const struct version **more = NULL;
    bool head = request->options.head;
    unsigned count;

    if (object->version_count > ARRAY_SIZE(few)) {
        more = mem_alloc(object->version_count * sizeof(struct version *));
        shown = more;
    }
    count = object_shown(object, node->wall_ms, request->options.lww, shown);
    if (head) {
        pack_str(buffer, "siblings");
        pack_uint(buffer, count);
    }
    pack_str(buffer, head ? "sizes" : "values");
    pack_array(buffer, count);
    for (unsigned i = 0; i < count; i++) {
        if (head)
            pack_uint(buffer, shown[i]->value.size);
        else
            pack_bin(buffer, shown[i]->value);
    }
}

void request_pack_context(struct node *node, const struct request *request,
                          const struct object *object, struct buffer *buffer)
{
    struct context *context = &node->shown;

    if (object_empty(object) || !object_within_limits(object)) {
        pack_nil(buffer);
        return;
    }
    context_of(context, object);
    pack_bin_head(buffer, token_size(context));
    token_seal(&node->keys, request->bucket, request->key, context, buffer);
    context_clear(context);
}

static void answer_get(struct node *node, struct request *request)
{
    struct buffer *answer = request_answer_begin(node, request);
    const struct get_coordinator *get = &request->get;
    bool head = request->options.head;

    pack_map(answer, 4U + head + request->options.explain);
    request_pack_values(node, request, &get->merged, answer);
    pack_str(answer, "context");
    request_pack_context(node, request, &get->merged, answer);
    pack_str(answer, "answers");
    pack_map(answer, 3);
    pack_str(answer, "owners");
    pack_uint(answer, get->answers.owners);
    pack_str(answer, "fallbacks");
    pack_uint(answer, get->answers.fallbacks);
    pack_str(answer, "unknown");
    pack_uint(answer, get->answers.unknown);
    pack_str(answer, "layout");
    pack_uint(answer, node->layout->digest);
    if (request->options.explain)
        request_explain_get(node, request, answer);
    histogram_add(&node->counters.siblings[0], &histogram_count, get->merged.version_count);
    histogram_add(&node->counters.get_bytes, &histogram_bytes, answer->size);
    request_answer(node, request, answer);
}

/* Where r was met, pr was not; or the values are lacking that a digest told of. */
static void fail_quorum(struct node *node, struct request *request, struct rpc_details *details,
                        const char *lacking)
{
    const bool late = request->get.outcome == GET_E_TIMEOUT;
    const bool owners = details->got >= details->needed;

    if (owners) {
        details->needed = (int)request->pr;
        details->got = (int)get_coordinator_owners(&request->get);
    }
    if (details->got >= details->needed) {
        request_fail(node, request, RPC_TIMEOUT, details, "the values did not arrive in time%s",
                     lacking);
        return;
    }
    request_fail(node, request, late ? RPC_TIMEOUT : RPC_UNAVAILABLE, details,
                 "%s=%d %s; %s that answered: %d%s", owners ? "pr" : "r", details->needed,
                 late ? "was not met in time" : "cannot be met", owners ? "owners" : "nodes",
                 details->got, lacking);
}

/* An operator should not have to guess why nodes that answer are not enough (R-vote). */
static void name_catching_up(const struct node *node, const struct request *request,
                             struct buffer *ret_words)
{
    const char *before = "; catching up, so that they do not count as owners: ";

    for (unsigned i = 0; i < request->get.count; i++) {
        const struct get_target *target = &request->get.targets[i];
        const char *name = node->layout->members[request->list.member[i]].name;

        if (!target->owner || target->caught_up || target->state <= GET_ASKED ||
            target->state == GET_REFUSED)
            continue;
        buffer_append(ret_words, before, strlen(before));
        buffer_append(ret_words, name, strlen(name));
        before = ", ";
    }
    buffer_append_u8(ret_words, 0);
}

static void fail_get(struct node *node, struct request *request)
{
    CLEANUP(buffer_fini) struct buffer words = {0};
    struct rpc_details details = {(int)request->r, (int)get_coordinator_counted(&request->get), -1,
                                  RETRY_LATER_MS};
    const struct rpc_details nothing_done = {-1, -1, 0, -1};
    const char *lacking;

    name_catching_up(node, request, &words);
    lacking = (const char *)words.data;
    switch (request->get.outcome) {
    case GET_OK:
        assert(false);
        break;
    case GET_E_UNAVAILABLE:
    case GET_E_TIMEOUT:
        fail_quorum(node, request, &details, lacking);
        break;
    case GET_E_INCOMPLETE:
        details.got = (int)get_coordinator_owners(&request->get);
        request_fail(node, request, RPC_INCOMPLETE, &details,
                     "nothing was found, but fewer than r=%u owners could say so%s", request->r,
                     lacking);
        break;
    case GET_E_STALE:
        request_fail(node, request, RPC_STALE, &details,
                     "no owner that can be reached has what the given context covers");
        break;
    case GET_E_TOO_LARGE:
        request_fail(node, request, RPC_TOO_LARGE, &nothing_done,
                     "the replicas together have more of this key than an object may hold; resolve "
                     "its siblings: get with r=1, put one value with the context, and again until "
                     "all can be read");
        break;
    }
}

/* What this node keeps for an owner is damaged. What the owners have takes its place, be it
 * nothing, once as many answered as know every write that a majority took. */
static void renew_hint(struct node *node, const struct request *request)
{
    struct message message = {.kind = MESSAGE_APPLY,
                              .layout = node->layout->digest,
                              .target = request->kept_for,
                              .bucket = request->bucket,
                              .key = request->key};
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct link nowhere = {0};
    unsigned owners = request->list.owner_count;

    if (get_coordinator_owners(&request->get) < owners - owners / 2)
        return;
    object_encode(&request->get.merged, &encoded);
    message.object = buffer_bytes(&encoded);
    replica_on_message(node, &nowhere, &message);
}

/* Whoever answered with less than the merged object gets it, if the node has room to spare. */
static void repair(struct node *node, struct request *request)
{
    struct message message = {.kind = MESSAGE_APPLY,
                              .flags = MESSAGE_REPAIR,
                              .layout = node->layout->digest,
                              .bucket = request->bucket,
                              .key = request->key,
                              .timeout_ms = TIMEOUT_MS_DEFAULT};
    struct link nowhere = {0};
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    unsigned targets[PREFLIST_MAX];
    unsigned count;

    if (!object_fits(&request->get.merged) ||
        node->inflight_bytes - request->held > node->config.inflight_bytes_max / 2)
        return;
    if (request->kept_for)
        renew_hint(node, request);
    if (!request->get.has_merged)
        return;
    message.object = get_coordinator_bytes(&request->get, &encoded);
    count = get_coordinator_behind(&request->get, message.object, targets);
    for (unsigned i = 0; i < count; i++) {
        node->counters.repairs++;
        message.id = 0;
        if ((int)targets[i] == request->self)
            replica_on_message(node, &nowhere, &message);
        else
            (void)peer_call(node, request_peer(node, request, targets[i]),
                            (struct call_for){.kind = CALL_REPAIR}, &message, (struct after){0});
    }
}

/* The machine has what it needs: answer, or go on with what the read was for. */
static void outcome_is_there(struct node *node, struct request *request)
{
    if (request->method != RPC_GET && request->get.outcome != GET_E_TOO_LARGE)
        request_put_read(node, request);
    else if (request->get.outcome == GET_OK)
        answer_get(node, request);
    else
        fail_get(node, request);
}

/* A client's first request begins before it is known what it takes, and most take little. One that
 * takes more than there is beside others is given up, so that they are not. */
static bool outgrows(const struct node *node, const struct request *request)
{
    uint64_t max = node->config.inflight_bytes_max;

    return request->method == RPC_GET && node->inflight_bytes > max &&
           node->inflight_bytes - request->held > max / 2 &&
           request->held > request->charged + MAX(request->expected, (uint64_t)LARGE_BYTES);
}

static void give_up(struct node *node, struct request *request)
{
    const struct rpc_details details = {-1, -1, -1, RETRY_SOON_MS};

    if (!request->answered) { /* else it only waits for others, to repair them */
        request_fail(node, request, RPC_OVERLOADED, &details,
                     "this node has too much under way for a value of this size; try again later "
                     "or use another");
    }
    request->get.finished = request->done = true;
}

/* One step of the machine; returns the bits of those whom there was no way to ask. */
static uint32_t get_step(struct node *node, struct request *request, struct get_event *event)
{
    struct get_effects effects;
    uint32_t failed = 0;

    if (request->get.finished || request->stage != REQUEST_READING)
        return 0;
    if (event->kind == GET_HEDGE && node->hedge_credit < HEDGE_COST)
        return 0;
    event->now_us = node->now_us;
    request_charge(node, request, event->object.size); /* it is kept */
    if (outgrows(node, request)) {
        give_up(node, request);
        return 0;
    }
    get_coordinator_step(&request->get, event, &effects);
    if (event->kind == GET_HEDGE && effects.ask_count > 0) {
        node->hedge_credit -= HEDGE_COST;
        node->counters.hedges++;
    }
    for (unsigned i = 0; i < effects.ask_count; i++) {
        unsigned target = effects.asks[i].target;

        node->counters.fallback_reads += target >= request->list.owner_count;
        if ((int)target == request->self)
            read_here(node, request, target);
        else if (!read_there(node, request, target, effects.asks[i].digest))
            failed |= UINT32_C(1) << target;
    }
    if (event->kind == GET_START)
        request_arm(node, request); /* only now is it known whose p95 a hedge waits for */
    if (effects.answer)
        outcome_is_there(node, request);
    return failed;
}

void request_get_event(struct node *node, struct request *request, struct get_event *event)
{
    uint32_t failed;

    if (!request->get_started || request->get.finished || request->stage != REQUEST_READING)
        return;
    request->busy++;
    failed = get_step(node, request, event);
    while (failed) {
        struct get_event refused = {.kind = GET_FAILED,
                                    .target = (unsigned)__builtin_ctz(failed),
                                    .outcome = MESSAGE_NOT_READY};

        failed &= failed - 1;
        failed |= get_step(node, request, &refused);
    }
    request->busy--;
    if (request->get.finished && request->stage == REQUEST_READING && !request->done) {
        repair(node, request);
        request->done = true;
    }
    if (request->done && request->busy == 0)
        request_release(node, request);
}

void request_get_reply(struct node *node, struct request *request, unsigned target,
                       const struct message *message)
{
    struct get_event event = {.kind = GET_REPLY,
                              .target = target,
                              .absent = message->outcome == MESSAGE_ABSENT,
                              .is_digest = message->flags & MESSAGE_DIGEST,
                              .caught_up = message->flags & MESSAGE_CAUGHT_UP,
                              .applied = message->flags & MESSAGE_REQUEST_ID,
                              .forgotten = message->flags & MESSAGE_FORGOTTEN,
                              .object = message->object,
                              .digest = message->digest};

    if (message->outcome != MESSAGE_DONE && message->outcome != MESSAGE_ABSENT)
        event =
            (struct get_event){.kind = GET_FAILED, .target = target, .outcome = message->outcome};
    request_get_event(node, request, &event);
}

void request_get_start(struct node *node, struct request *request)
{
    struct get_options options = {.bucket = request->bucket,
                                  .key = request->key,
                                  .tree_key = node->layout->parameters.tree_key,
                                  .n = request->n,
                                  .r = request->r,
                                  .pr = MIN(request->pr, request->n),
                                  .sloppy = request->options.sloppy,
                                  .notfound_ok = request->options.notfound_ok,
                                  .lww = request->options.lww,
                                  .wall_ms = node->wall_ms};
    struct get_event start = {.kind = GET_START};
    bool down[PREFLIST_MAX];
    uint32_t costs[PREFLIST_MAX];

    node->hedge_credit =
        MIN(node->hedge_credit + HEDGE_CREDIT_PER_READ, (uint64_t)HEDGE_CREDIT_MAX);
    if (request->method == RPC_GET) {
        options.context = request->has_context ? &request->context : NULL;
        options.ask_all = prng_chance(&node->prng, node->config.read_repair_per_million);
        if (request->kept_for) { /* all that anybody has */
            options.want_full = options.ask_all = true;
            options.n = request->list.owner_count;
        }
    } else {
        options.want_full = true;
        options.ask_all = request->options.retry;
        if (options.ask_all) /* anyone may have it (R-retry) */
            options.n = request->list.owner_count;
        options.notfound_ok = request_mints(request);
    }
    for (unsigned i = 0; i < request->list.count; i++) {
        const struct peer *peer = request_peer(node, request, i);
        uint64_t cost =
            peer ? peer_cost(node, peer) : node->disk_latency.mean_us * node->reads.count;
        bool behind =
            peer ? peer->behind : node->repair && repair_behind(node->repair, request->partition);

        down[i] = request_target_down(node, request, i);
        costs[i] = (uint32_t)MIN(cost, (uint64_t)BEHIND_COST - 1) + (behind ? BEHIND_COST : 0);
    }
    get_coordinator_init(&request->get, &options, &request->list, down, costs);
    request->stage = REQUEST_READING;
    request->get_started = true;
    request_get_event(node, request, &start);
}

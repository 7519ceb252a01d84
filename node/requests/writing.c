/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes at their coordinator: the read that some need first, the read-modify-write of the own
 * copy (mint, merge, write), the copies for the others, the answer. */
#include "node/requests/lww.h"
#include "node/requests/request.h"
#include "proto/model/context_token.h"

#include <inttypes.h>

/* By how much a value must have expired before a write gives it up: clocks differ. */
enum { EXPIRED_MS = 60000 };

/* --- the own copy ---------------------------------------------------------------------------- */

static enum request_next decline(struct request *request, enum message_outcome why)
{
    assert(!request->put_started);
    request->refusal = why;
    return REQUEST_DECLINES;
}

static enum request_next fail_local(struct requests *requests, struct request *request,
                                    enum rpc_error error, const char *why)
{
    struct rpc_details details = RPC_NOT_APPLIED;

    assert(!request->put_started); /* the error says that this attempt changed nothing */
    return request_fail(requests, request, error, &details, "%s", why);
}

/* The object has grown past a limit of the settings. True: the request was failed. */
static bool fail_over_limit(struct requests *requests, struct request *request,
                            const struct object *object, unsigned count_before, size_t bytes_before)
{
    const struct node_config *config = &requests->env->config;
    const struct rpc_details unchanged = RPC_NOT_APPLIED;

    if (object->version_count > config->siblings_max && object->version_count > count_before) {
        request_fail(requests, request, RPC_TOO_MANY_SIBLINGS, &unchanged,
                     "the key would have %u siblings, but siblings_max is %u; read it and put one "
                     "value with the context",
                     object->version_count, config->siblings_max);
        return true;
    }
    if (object_value_bytes(object) > config->object_bytes_max &&
        object_value_bytes(object) > bytes_before) {
        request_fail(requests, request, RPC_TOO_LARGE, &unchanged,
                     "the key's values would have %zu bytes together, but object_bytes_max is "
                     "%" PRIu64 "; resolve its siblings",
                     object_value_bytes(object), config->object_bytes_max);
        return true;
    }
    return false;
}

/* Changes the object as the request says. False: the request was failed. */
static bool change(struct requests *requests, struct request *request,
                   const struct store_record *record, struct object *object, struct actor *ret_mint)
{
    size_t bytes_before = object_value_bytes(object);
    unsigned count_before = object->version_count;
    /* Another member's clock must agree, so that one wrong clock destroys no sibling. */
    const uint64_t wall_ms = MIN(requests->env->wall_ms, requests->peers->clocks.latest_ms);

    request_change(requests, request, record, object, ret_mint);
    if (request->was_applied && !request->options.retry && !request_mints(request)) {
        /* A late first attempt has no client any more. A new delete must not seem to succeed. */
        request_fail(
            requests, request, RPC_BAD_REQUEST, &RPC_MAY_APPLY(true),
            "a delete with this 'request_id' was applied before; give each write its own id");
        return false;
    }
    (void)object_expire(object, wall_ms - MIN(wall_ms, (uint64_t)EXPIRED_MS));
    if (!object_fits(object)) {
        fail_local(requests, request, RPC_TOO_LARGE,
                   "what is known of the key would pass the limits of an object (32 MiB, 4,096 "
                   "siblings, 4,096 actors); resolve its siblings");
        return false;
    }
    return request->was_applied || request->options.force ||
           !fail_over_limit(requests, request, object, count_before, bytes_before);
}

/* The store did not take the write. Another node may, but overload must not create load. */
static enum request_next fail_store(struct requests *requests, struct request *request, int outcome)
{
    const struct store_options *options = &requests->env->config.store;
    enum message_outcome why = replica_outcome(requests->replica, outcome);

    assert(outcome != 0);
    if (request->forwarded_here || why != MESSAGE_OVERLOADED)
        return decline(request, why);
    return request_fail(
        requests, request, RPC_OVERLOADED, &RPC_RETRY_AFTER(RETRY_SOON_MS, false),
        "this loop holds as much as it may for its disk (unsynced_bytes_max: %" PRIu64
        " bytes), or for owners that are down (kept_bytes_max: %" PRIu64 " bytes); try again later",
        options->unsynced_bytes_max, options->hint_bytes_max);
}

static int store_object(struct requests *requests, struct request *request,
                        const struct store_record *found, const struct object *object,
                        struct actor minted)
{
    struct store_record record = {.key = request->write_op.key};
    int r;

    assert(request->siblings <= object->version_count);
    if (found) {
        record = *found;
        record.key = request->write_op.key;
    }
    if (minted.e)
        record.mint = minted;
    for (unsigned i = 0; record.key.space == STORE_HINT && i < request->place.list.owner_count; i++)
        record.targets[i] = place_member(&request->place, i)->id;
    if (record.key.space == STORE_HINT)
        record.target_count = request->place.list.owner_count;
    buffer_clear(&request->object);
    object_encode(object, &request->object);
    request_charge(requests, request, request->object.size);
    histogram_add(&requests->env->counters.siblings[1], &histogram_count, request->siblings);
    histogram_add(&requests->env->counters.put_bytes, &histogram_bytes, request->object.size);
    record.object = buffer_bytes(&request->object);
    record.essential = replica_makes_room(object);
    if (found && !requests->replica->disk_stalled && found->target_count == record.target_count &&
        bytes_equal(found->object, record.object)) {
        /* Nothing changes, but the record may not be written yet. */
        request->written = requests->replica->appended;
        return 0;
    }
    if (found && object->version_count <= 1)
        request->predecessor = tree_hash(record.key.position, found->object);
    r = replica_write(requests->replica, &record);
    if (record.key.space == STORE_HINT)
        hint_intake_count(requests->replica, replica_outcome(requests->replica, r));
    if (r == 0)
        replica_remember_news(requests->replica, &record.key, 0);
    request->written = requests->replica->appended;
    return r;
}

static enum request_next answer_nothing_to_delete(struct requests *requests,
                                                  struct request *request)
{
    assert(request->method == RPC_DELETE);
    request->write_quorum = (struct write_quorum){0};
    request->write_quorum.acks.owners = request->read_quorum.answers.owners;
    request->write_quorum.acks.fallbacks = request->read_quorum.answers.fallbacks;
    answer_put(requests, request);
    return REQUEST_ENDS;
}

/* R-lww: no clock orders the writes of a key whose timestamp lies in the future. A read does. */
static bool must_read_timestamps(const struct requests *requests, const struct request *request,
                                 const struct object *object)
{
    return request->options.lww && !request->get_started &&
           lww_us_of_stamp(object_stamp(object)) > requests->env->wall_us + LWW_SKEW_US;
}

/* A delete that stores nothing reports as its acks the nodes that answered a read. */
static bool must_read_for_acks(const struct request *request, const struct object *object)
{
    return request->method == RPC_DELETE && !request->get_started && object_empty(object) &&
           context_token_is_empty(request->options.context);
}

/* A small write to a large key holds the whole object until the other owners have it. */
static bool outgrows(const struct requests *requests, const struct request *request,
                     const struct store_record *record)
{
    const struct env *env = requests->env;

    return record && record->object.size > STORE_LARGE_SIZE &&
           record->object.size > 2 * MAX(request->expected, request->block.size) &&
           env->request_bytes - request->held > env->config.inflight_bytes_max / 2 &&
           env->request_bytes + record->object.size > env->config.inflight_bytes_max;
}

static enum request_next fail_outgrown(struct requests *requests, struct request *request)
{
    if (request->forwarded_here)
        return decline(request, MESSAGE_OVERLOADED);
    return request_fail(
        requests, request, RPC_OVERLOADED, &RPC_RETRY_AFTER(RETRY_SOON_MS, false),
        "this node has too much under way for a key of this size (inflight_bytes_max allows "
        "%" PRIu64 " bytes for each loop); try again later",
        requests->env->config.inflight_bytes_max);
}

static enum request_next write_local(struct requests *requests, struct request *request,
                                     const struct store_record *record)
{
    struct object *object = &requests->changed;
    struct write_event start = {.kind = WRITE_START};
    struct actor minted = {0};
    struct write_options options = {
        .w = request->w, .pw = request->pw, .dw = request->dw, .sloppy = request->options.sloppy};
    bool down[PREFLIST_MAX];
    int r;

    assert(!request->put_started);
    if (outgrows(requests, request, record))
        return fail_outgrown(requests, request);
    object_clear(object);
    if (record && !object_decode(object, record->object))
        return decline(request, MESSAGE_UNREADABLE);
    if (must_read_timestamps(requests, request, object) || must_read_for_acks(request, object))
        return REQUEST_READS;
    if (!change(requests, request, record, object, &minted))
        return REQUEST_ENDS;
    if (replica_no_room(requests->replica, &request->write_op.key, object))
        return fail_store(requests, request, REPLICA_E_MEMORY);
    answer_describe_put(requests, request, object);
    if (object_empty(object) && request_mints(request)) {
        return fail_local(requests, request, RPC_UNAVAILABLE,
                          "this put was applied before, and no node that can be reached has it");
    }
    if (object_empty(object))
        return answer_nothing_to_delete(requests, request);
    r = store_object(requests, request, record, object, minted);
    if (r != 0)
        return fail_store(requests, request, r);
    for (unsigned i = 0; i < request->place.list.count; i++)
        down[i] = request_target_down(requests, request, i);
    if (request->place.other_owners)
        options_for_other_owners(request, &options);
    write_quorum_init(&request->write_quorum, &options, &request->place.list,
                      (unsigned)request->place.self, down);
    request->put_started = true;
    request_wait_for_disk(requests, request, request->dw > 0);
    return writing_step(requests, request, &start);
}

/* A damaged record may have had writes that another owner still has. So a write replaces it only
 * if all owners say that they have no readable copy. A marker never had any. */
static enum request_next write_over_damage(struct requests *requests, struct request *request)
{
    request->found_damage = true;
    if (!request->get_started)
        return REQUEST_READS;
    request->replaces_damage = read_quorum_lost(&request->read_quorum);
    if (request->write_op.marked)
        return write_local(requests, request, NULL);
    if (!request->replaces_damage)
        return decline(request, MESSAGE_UNREADABLE);
    recent_forget(requests->replica->recent, request->place.position, requests->env->now_ms);
    return write_local(requests, request, NULL);
}

enum request_next writing_own_copy(struct requests *requests, struct request *request, int outcome,
                                   const struct store_record *record)
{
    if (request->stage != REQUEST_WRITING)
        return REQUEST_WAITS; /* another owner got it before the disk answered */
    if (requests->env->now_ms >= request->deadline_ms) /* after a pause its timer may fire later */
        return fail_local(requests, request, RPC_TIMEOUT,
                          "the timeout passed before this node could write");
    if (request->write_op.key.space == STORE_OWN &&
        (outcome == STORE_E_UNREADABLE || request->write_op.marked))
        return write_over_damage(requests, request);
    if (outcome == 0 || outcome == STORE_E_ABSENT || outcome == STORE_E_UNREADABLE)
        return write_local(requests, request, record);
    return decline(request, MESSAGE_UNREADABLE);
}

static enum request_next lock_own_copy(struct requests *requests, struct request *request)
{
    assert(request->place.self >= 0);
    request->stage = REQUEST_WRITING;
    request->write_us = requests->env->now_us;
    request->write_op.key = replica_key(&request->place, request->bucket, request->key);
    request->write_op.exclusive = true;
    if (request->half_told) { /* the read took the first half: R-slow needs half of what is left */
        request->half_told = false;
        request->half_ms = requests->env->now_ms + request_remaining_ms(requests, request) / 2;
        request_arm(requests, request);
    }
    request->busy++;
    replica_begin(requests->replica, &request->write_op);
    return REQUEST_WAITS;
}

/* --- steps ----------------------------------------------------------------------------------- */

/* A replacement is an owner from its first moment. The members have refused it for its name until
 * then, so its own links to them may still be missing. */
static bool is_new_and_unlinked(const struct requests *requests, const struct request *request)
{
    const struct place *place = &request->place;

    if (!requests->replica->catching_up || place->epoch->number == 1 ||
        place_member(place, (unsigned)place->self)->rev != place->epoch->changed)
        return false;
    for (unsigned i = 0; i < place->writers; i++) {
        const struct peer *peer = request_peer(requests, request, i);

        if ((int)i == place->self || place_member(place, i)->removed)
            continue;
        if (!peer || (!peer->gone && !peer->ignored && !peer->interactive.greeted))
            return true;
    }
    return false;
}

enum request_next writing_start(struct requests *requests, struct request *request)
{
    struct rpc_options *options = &request->options;
    bool blind_delete = !request_mints(request) && !options->context.data;
    bool reads = (options->retry && request_mints(request)) || options->overwrite || blind_delete;

    assert(request->method != RPC_GET);
    if (requests->replica->disk_failed)
        return decline(request, MESSAGE_DISK_FAILED);
    if (request->forwarded_here && is_new_and_unlinked(requests, request))
        return decline(request, MESSAGE_NOT_READY);
    if (request->method == RPC_PUT &&
        store_space_limit(requests->replica->store) >= SPACE_LIMIT_CLIENT)
        return decline(request, MESSAGE_DISK_FULL);
    if (!options_open_context(requests, request))
        return REQUEST_ENDS;
    request_name(requests, request);
    return reads && !request->get_started ? REQUEST_READS : lock_own_copy(requests, request);
}

enum request_next writing_after_read(struct requests *requests, struct request *request)
{
    const struct read_quorum *read = &request->read_quorum;
    struct rpc_details details = {.needed = (int)request->r,
                                  .got = (int)read_quorum_counted(read),
                                  .may_apply = false,
                                  .retry_after_ms = RPC_UNSAID};
    bool blind_delete = !request_mints(request) && !request->has_context;
    bool forgotten;

    assert(read->answered);
    if (blind_delete && read->outcome != READ_OK && !read_quorum_may_delete(read)) {
        return request_fail(requests, request, RPC_INCOMPLETE, &details,
                            "a delete without a context reads first, and fewer than r=%u replicas "
                            "answered",
                            request->r);
    }
    request->was_applied = read->applied || request_was_applied(request, &read->merged);
    if (request_mints(request) && request->options.retry) {
        forgotten = read->forgotten ||
                    (replica_retry_is_late(requests->replica, &request->name) && !read->unpurged) ||
                    recent_forgot(requests->replica->recent, &request->options.request_id,
                                  requests->env->now_ms, requests->env->wall_ms);
        if (!request->was_applied && forgotten) { /* and what it put may have been deleted since */
            return request_fail(requests, request, RPC_UNKNOWN, &RPC_NOT_APPLIED,
                                "this was first sent too long ago to say whether it was done "
                                "(purge_delay is %" PRIu64 " ms); read "
                                "the key, and put under a new 'request_id' what is still wanted",
                                (uint64_t)requests->env->config.purge_delay_ms);
        }
    }
    if (blind_delete || request->options.overwrite) {
        context_of(&request->context, &read->merged);
        if (blind_delete && read->outcome == READ_E_DAMAGED)
            version_vector_add(&request->context.clock, DAMAGE_DOT);
        request->context.epoch = replica_date(requests->replica, NULL);
        request->has_context = true;
    }
    return request->reads_for_owner ? REQUEST_FORWARDS : lock_own_copy(requests, request);
}

static bool write_there(struct requests *requests, struct request *request, unsigned target,
                        int stands_for)
{
    struct message message = {.kind = MESSAGE_APPLY,
                              .bucket = request->bucket,
                              .key = request->key,
                              .object = buffer_bytes(&request->object),
                              .predecessor = request->predecessor,
                              .flags = request->dw > 0 ? MESSAGE_SYNC : 0,
                              .timeout_ms = request_remaining_ms(requests, request)};

    assert(!request->put_calls[target]);
    cluster_stamp(request->place.epoch, &message);
    if (request->replaces_damage)
        message.flags |= MESSAGE_REPAIR;
    if (stands_for >= 0)
        message.target = place_member(&request->place, stands_for)->id;
    request->put_calls[target] = peers_call(
        requests->peers, request_peer(requests, request, target),
        (struct call_for){CALL_PUT, request, target}, &message,
        (struct after){.write =
                           request->written > requests->replica->written ? request->written : 0});
    return request->put_calls[target] != NULL;
}

/* One step of the machine. Returns the targets that could not be asked, by bit. */
static uint32_t write_step(struct requests *requests, struct request *request,
                           struct write_event *event)
{
    struct write_effects effects;
    uint32_t failed = 0;

    if (request->write_quorum.finished)
        return 0;
    event->now_us = requests->env->now_us;
    write_quorum_step(&request->write_quorum, event, &effects);
    for (unsigned i = 0; i < effects.ask_count; i++) {
        unsigned target = effects.asks[i].target;

        requests->env->counters.fallback_writes += effects.asks[i].stands_for >= 0;
        if (!write_there(requests, request, target, effects.asks[i].stands_for))
            failed |= UINT32_C(1) << target;
    }
    if (effects.answer && request->write_quorum.outcome == WRITE_OK)
        answer_put(requests, request);
    else if (effects.answer)
        answer_put_failed(requests, request);
    return failed;
}

enum request_next writing_step(struct requests *requests, struct request *request,
                               struct write_event *event)
{
    uint32_t failed;

    assert(request->put_started && !request->done);
    failed = write_step(requests, request, event);
    while (failed) {
        struct write_event refused = {.kind = WRITE_FAILED,
                                      .target = (unsigned)__builtin_ctz(failed),
                                      .outcome = MESSAGE_NOT_READY};

        failed &= failed - 1;
        failed |= write_step(requests, request, &refused);
    }
    return request->write_quorum.finished ? REQUEST_ENDS : REQUEST_WAITS;
}

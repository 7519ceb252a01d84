/* SPDX-License-Identifier: Apache-2.0
 *
 * What a put or delete does to the coordinator's copy of its object, and how an attempt finds out
 * that another attempt of the same write was applied (DESIGN.md, "Repeated writes"). */
#include "node/requests/lww.h"
#include "node/requests/request.h"
#include "repair/tree.h"

static bool is_named(const struct request *request)
{
    return request->options.set & RPC_OPTION_REQUEST_ID;
}

void request_name(struct requests *requests, struct request *request)
{
    uint64_t content = UINT64_MAX; /* of a delete */

    assert(request->method != RPC_GET);
    if (!is_named(request)) {
        request_draw_id(requests, request);
        request->name = request->options.request_id;
        return;
    }
    if (request->method == RPC_PUT) /* no CRC: values that end in their own would all be equal */
        content = tree_hash(0, request->value);
    request->name = request_id_derive(&request->options.request_id,
                                      requests->cluster->layout->parameters.tree_key, content);
}

/* The client read the key after a retry of this name, so it uses the id for a new write. */
static bool follows_retry(const struct request *request)
{
    const struct ids seen = {request->context.marked, request->context.marked_count};

    assert(!request->options.retry);
    return request->options.context.data && (ids_attempts(seen, &request->name) & ATTEMPT_RETRY);
}

bool request_was_applied(const struct request *request, const struct object *object)
{
    if (!is_named(request))
        return false;
    /* Only a retry can overtake a first attempt. Two first attempts are two uses of one id. */
    if (!request->options.retry)
        return (object_attempts(object, &request->name) & ATTEMPT_RETRY) && !follows_retry(request);
    return object_attempts(object, &request->name) != 0 ||
           object_has_request(object, &request->options.request_id, NULL); /* by an older node */
}

/* An older node stores a put under the client's own id. */
static bool took_attempt(const struct requests *requests, const struct request *request)
{
    assert(request->options.retry);
    return replica_took(requests->replica, &request->write_op.key, &request->name) ||
           replica_took(requests->replica, &request->write_op.key, &request->options.request_id);
}

/* Attempts that replace different things get different ids. Otherwise two overwrites could each
 * replace one attempt of the other, and their dead ids would remove both. */
static uint16_t variant_of(const struct context *replaced)
{
    struct prng mixer = {0};

    for (unsigned i = 0; replaced && i < replaced->clock.count; i++) {
        const struct dot *dot = &replaced->clock.at[i];

        mixer.state =
            prng_next(&mixer) ^ dot->actor.run ^ (uint64_t)dot->actor.e << 32 ^ dot->counter;
    }
    return (uint16_t)prng_next(&mixer);
}

/* Adds the request's version in place of what `replaced` (may be NULL) covers. */
static void mint(struct requests *requests, struct request *request, struct object *object,
                 const struct context *replaced, struct version *version)
{
    assert(version->dot.actor.run == requests->replica->run); /* R-actor */
    /* Once a hint is delivered, only its object still shows that the request was applied. */
    if (request->options.retry || request->write_op.key.space == STORE_HINT)
        version->flags |= VERSION_RETRY;
    if (request->method == RPC_PUT) {
        version->value = request->value;
        version->expires_ms =
            request->options.ttl_ms ? requests->env->wall_ms + request->options.ttl_ms : 0;
    }
    version->dot.counter = object_next_counter(object, replaced, version->dot.actor);
    /* That fails if the id is used again after its first use was replaced. */
    while (!object_put(object, replaced, version)) {
        request_id_set_variant(&version->request_id,
                               (uint16_t)(request_id_variant(&version->request_id) + 1));
    }
    replica_add_news(requests->replica, version);
}

/* R-lww: the version replaces all that is known of the key (requests->replaced), and gets a higher
 * timestamp. False: a newer write has replaced it already. */
static bool make_last_write(struct requests *requests, const struct request *request,
                            const struct object *object, struct version *version)
{
    struct lww_write write = {.now_us = requests->env->wall_us,
                              .age_us = (requests->env->now_ms - request->sent_ms) * 1000,
                              .after_us = request->options.after_us};

    assert(request->options.lww);
    context_of(&requests->replaced, object);
    if (request->has_context)
        context_join(&requests->replaced, &request->context);
    /* The client has read these values, so even a late attempt is newer. */
    if (request->options.context.data)
        write.after_us = MAX(write.after_us, lww_us_of_stamp(request->context.stamp));
    write.key_us = lww_us_of_stamp(requests->replaced.stamp);
    version->stamp = lww_stamp_of_us(lww_timestamp_us(&write));
    version->flags = VERSION_LWW | (request->method == RPC_DELETE ? VERSION_DELETED : 0);
    return version->stamp != 0;
}

static void put_version(struct requests *requests, struct request *request,
                        const struct store_record *record, struct object *object,
                        struct actor *ret_mint)
{
    const struct context *replaced = request->has_context ? &request->context : NULL;
    struct version version = {.request_id = request->name};

    assert(!request->was_applied);
    if (request->options.lww) {
        if (!make_last_write(requests, request, object, &version))
            return;
        replaced = &requests->replaced;
    }
    if (is_named(request)) {
        version.flags |= VERSION_NAMED;
        request_id_set_variant(&version.request_id, variant_of(replaced));
    }
    version.dot.actor = *ret_mint = replica_actor_for(requests->replica, record);
    mint(requests, request, object, replaced, &version);
}

/* A delete without a context leaves its id, so that its other attempts remove nothing newer. */
static void delete_found(struct request *request, struct object *object)
{
    assert(request->method == RPC_DELETE);
    assert(request->get_started);
    if (is_named(request) && request->context.clock.count > 0) {
        context_mark(&request->context, &request->name,
                     request->options.retry ? ATTEMPT_RETRY : ATTEMPT_FIRST);
    }
    object_delete(object, &request->context);
}

void request_change(struct requests *requests, struct request *request,
                    const struct store_record *record, struct object *object,
                    struct actor *ret_mint)
{
    const struct store_key *key = &request->write_op.key;

    replica_clear_news(requests->replica);
    if (request->has_context)
        replica_check_evidence(requests->replica, record, object, &request->context.clock);
    if (request->get_started)
        replica_check_evidence(requests->replica, record, object,
                               &request->read_quorum.merged.clock);
    if (!request_mints(request) && request->options.context.data) {
        object_delete(object, &request->context);
        return;
    }
    /* Another attempt may have arrived since the others were asked. */
    request->was_applied |= request_was_applied(request, object) ||
                            (request->options.retry && record && took_attempt(requests, request));
    if (request->get_started && (request->was_applied || request->options.lww)) {
        replica_find_news(requests->replica, key, object, &request->read_quorum.merged);
        object_join(object, &request->read_quorum.merged);
    }
    if (request->was_applied)
        return;
    if (request_mints(request))
        put_version(requests, request, record, object, ret_mint);
    else
        delete_found(request, object);
}

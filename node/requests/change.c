/* SPDX-License-Identifier: Apache-2.0
 *
 * Helpers that change the coordinator's copy of an object: naming a write, finding out whether
 * another attempt of it was applied (node/RETRIES.md), and adding a version. */
#include "node/requests/lww.h"
#include "node/requests/writing.h"
#include "proto/model/context_token.h"
#include "proto/model/trimming.h"

bool change_is_named(const struct request *request)
{
    return request->options.set & RPC_OPTION_REQUEST_ID;
}

void change_name(struct requests *requests, struct request *request)
{
    if (!change_is_named(request)) {
        request_draw_id(requests, request);
        request->writing.name = request->options.request_id;
        return;
    }
    request->writing.name = request_id_derive(&request->options.request_id,
                                              requests->cluster->layout->parameters.tree_key,
                                              request->operation->hash_content(request));
}

void change_fail_read(struct requests *requests, struct request *request, enum rpc_error error,
                      const char *what)
{
    const unsigned counted = read_quorum_counted(&request->read_quorum);
    const unsigned owners = read_quorum_owners(&request->read_quorum);
    const bool lacks_pr = counted >= request->r && owners < request->pr;
    const struct rpc_details details = {.needed = (int)(lacks_pr ? request->pr : request->r),
                                        .got = (int)(lacks_pr ? owners : counted),
                                        .may_apply = false,
                                        .retry_after_ms =
                                            error == RPC_INCOMPLETE ? RPC_UNSAID : RETRY_LATER_MS};
    const struct quorum_origin origin =
        options_origin(request, lacks_pr ? RPC_OPTION_PR : RPC_OPTION_R);

    request_fail(requests, request, error, &details,
                 "%s reads first, and fewer than %s%d %s answered%s%s", what, origin.label,
                 details.needed, lacks_pr ? "owners" : "replicas", origin.text,
                 options_advise_sloppy(request, RPC_OPTION_R, details.got));
}

bool change_must_read_for_acks(const struct request *request, const struct object *object)
{
    return !request->reading.started && object_empty(object) &&
           context_token_is_empty(request->options.context);
}

void change_take_read_context(struct requests *requests, struct request *request)
{
    context_of(&request->context, &request->read_quorum.merged);
    request->context.epoch = replica_date(requests->replica, NULL);
    request->has_context = true;
}

/* Whether the client has read the key since a retry with this id, and so is reusing the id for a
 * new write. A context lists only the latest ids of replaced retries, so one that covers the whole
 * object also counts. */
static bool follows_retry(const struct request *request, const struct object *object)
{
    const struct context *context = &request->context;
    const struct ids seen = {context->marked, context->marked_count};

    assert(!request->options.retry);
    return request->options.context.data &&
           ((ids_attempts(seen, &request->writing.name) & ATTEMPT_RETRY) ||
            (!object->typed && trimming_descends(&context->clock, &object->clock)));
}

bool change_was_applied(const struct request *request, const struct object *object)
{
    if (!change_is_named(request))
        return false;
    /* A first attempt can only have been overtaken by its retry. Another first attempt with this id
     * is a different write. */
    if (!request->options.retry)
        return (object_attempts(object, &request->writing.name) & ATTEMPT_RETRY) &&
               !follows_retry(request, object);
    return object_attempts(object, &request->writing.name) != 0;
}

bool change_find_attempt(struct requests *requests, struct request *request,
                         struct object_change *change)
{
    const struct store_key *key = &request->writing.op.key;
    struct object *object = change->object;

    /* Another attempt may have arrived since the other owners were read. */
    request->writing.was_applied |=
        change_was_applied(request, object) ||
        (request->options.retry && change->record &&
         replica_has_applied(requests->replica, key, &request->writing.name));
    if (request->reading.started && (request->writing.was_applied || request->options.lww)) {
        replica_find_news(requests->replica, key, object, &request->read_quorum.merged);
        object_join(object, &request->read_quorum.merged);
    }
    return request->writing.was_applied;
}

/* Hashes what a write replaces into a part of its request id. A merge removes all values with the
 * id of a replaced attempt. So without this part, two retried overwrites that each replaced an
 * attempt of the other would both vanish. */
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

/* Adds the request's version, and removes the values that `replaced` (may be NULL) covers. */
static void mint(struct requests *requests, struct request *request, struct object *object,
                 const struct context *replaced, struct version *version)
{
    assert(version->dot.actor.run == requests->replica->run); /* actors belong to one run */
    /* A hint is flagged like a retry, because after its delivery only the object shows that the
     * request was applied. */
    if (request->options.retry || request->writing.op.key.space == STORE_HINT)
        version->flags |= VERSION_RETRY;
    version->dot.counter = object_next_counter(object, replaced, version->dot.actor);
    /* object_put refuses an id whose earlier value was replaced. A client may reuse an id, so vary
     * it until it is accepted. */
    while (!object_put(object, replaced, version)) {
        request_id_set_variant(&version->request_id,
                               (uint16_t)(request_id_variant(&version->request_id) + 1));
    }
    replica_add_news(requests->replica, version);
}

/* Prepares an `lww` version: it replaces all known values (requests->replaced), and gets a higher
 * timestamp. Returns false if a newer write has replaced it already. */
static bool make_last_write(struct requests *requests, const struct request *request,
                            const struct object *object, struct version *version)
{
    /* `sent_ms` is rounded down, and a timestamp must not lie before the call. */
    const uint64_t sent_us = MIN(request->begun_us, request->sent_ms * 1000 + 999);
    struct lww_write write = {.now_us = requests->env->wall_us,
                              .age_us = requests->env->now_us - sent_us,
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
    version->flags |= VERSION_LWW;
    return version->stamp != 0;
}

/* A last-write-wins write that comes too late still removes the values that its client has read,
 * because the newer write may not have seen them. */
static void replace_what_was_read(const struct requests *requests, struct request *request,
                                  struct object *object)
{
    if (!request->options.context.data || request->context.stamp >= requests->replaced.stamp)
        return;
    if (request->context.typed)
        context_keep_plain(&request->context);
    object_delete(object, &request->context);
}

void change_add_version(struct requests *requests, struct request *request,
                        struct object_change *change, struct version *version)
{
    struct context *replaced = request->has_context ? &request->context : NULL;

    assert(!request->writing.was_applied);
    version->request_id = request->writing.name;
    if (request->options.lww) {
        if (!make_last_write(requests, request, change->object, version)) {
            replace_what_was_read(requests, request, change->object);
            return;
        }
        replaced = &requests->replaced;
    }
    if (replaced && replaced->typed) /* a plain value replaces no item of a data type */
        context_keep_plain(replaced);
    if (change_is_named(request)) {
        version->flags |= VERSION_NAMED;
        request_id_set_variant(&version->request_id, variant_of(replaced));
    }
    if (change->minted.e == 0) /* a write that has changed a counter has its actor already */
        change->minted = replica_actor_for(requests->replica, change->record);
    version->dot.actor = change->minted;
    mint(requests, request, change->object, replaced, version);
}

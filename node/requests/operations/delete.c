/* SPDX-License-Identifier: Apache-2.0
 *
 * `delete`: removes the values that its context covers. Without a context it reads first, and
 * removes what it has found. With `lww` it adds a timestamped tombstone instead. */
#include "node/requests/types/types.h"
#include "node/requests/writing.h"
#include "proto/model/context_token.h"

/* Whether the delete adds a version. Only an `lww` delete does, unless its context is the empty
 * one. */
static bool delete_mints(const struct rpc_options *options)
{
    return options->lww && !context_token_is_empty(options->context);
}

static bool delete_is_last_write(const struct request *request)
{
    return delete_mints(&request->options);
}

static bool delete_repeatable(const struct request *request)
{
    return delete_mints(&request->options) || request->options.context.data;
}

static bool delete_needs_read(const struct rpc_options *options)
{
    return delete_mints(options) ? options->retry : !options->context.data;
}

static uint64_t delete_hash_content(const struct request *)
{
    return UINT64_MAX;
}

static bool delete_after_read(struct requests *requests, struct request *request)
{
    const struct read_quorum *read = &request->read_quorum;

    typed_after_read(request);
    if (delete_mints(&request->options) || request->has_context)
        return true;
    if (read->outcome != READ_OK && !read_quorum_may_delete(read)) {
        change_fail_read(requests, request, RPC_INCOMPLETE, "a delete without a context");
        return false;
    }
    change_take_read_context(requests, request);
    if (read->outcome == READ_E_DAMAGED)
        version_vector_add(&request->context.clock, DAMAGE_DOT);
    return true;
}

/* Removes what the read has found, for a delete without a context. The request id stays in the
 * object, so that a repeat removes nothing newer. */
static void delete_found(struct request *request, struct object *object)
{
    assert(request->reading.started);
    if (change_is_named(request) && request->context.clock.count > 0) {
        context_mark(&request->context, &request->writing.name,
                     request->options.retry ? ATTEMPT_RETRY : ATTEMPT_FIRST);
    }
    object_delete(object, &request->context);
}

/* Removes the items that the context covers, and reduces the context to its plain values. An `lww`
 * delete without a context removes the items of the coordinator's copy. */
static enum request_next delete_items(struct requests *requests, struct request *request,
                                      struct object_change *change)
{
    struct edit_rules rules;
    enum request_next next = REQUEST_WRITES;

    if (!request->options.context.data && change_find_attempt(requests, request, change))
        return REQUEST_WRITES;
    if (request->has_context)
        next = typed_cover(requests, request, change);
    else
        context_of(&requests->replaced, change->object);
    if (next != REQUEST_WRITES)
        return next;
    typed_begin(requests, request, change, &rules);
    if (!request->has_context)
        rules.seen = &requests->replaced;
    edit_delete(&requests->editor, change->object, &rules);
    next = typed_end(requests, request, change, &rules);
    context_keep_plain(&request->context);
    return next;
}

static enum request_next delete_apply(struct requests *requests, struct request *request,
                                      struct object_change *change)
{
    if (change_must_read_for_acks(request, change->object))
        return REQUEST_READS;
    if (request->has_context ? request->context.typed : change->object->typed) {
        const enum request_next next = delete_items(requests, request, change);

        if (next != REQUEST_WRITES)
            return next;
    }
    if (delete_mints(&request->options)) {
        if (!change_find_attempt(requests, request, change))
            change_add_version(requests, request, change,
                               &(struct version){.flags = VERSION_DELETED});
        return REQUEST_WRITES;
    }
    if (request->options.context.data)
        object_delete(change->object, &request->context);
    else if (!change_find_attempt(requests, request, change))
        delete_found(request, change->object);
    if (!request->writing.was_applied || request->options.retry)
        return REQUEST_WRITES;
    /* This is a late first attempt, whose client is gone, or a new delete that reuses an id. The
     * latter must not seem to succeed. */
    return request_fail(
        requests, request, RPC_BAD_REQUEST, &RPC_MAY_APPLY(true),
        "a delete with this 'request_id' was applied before; give each write its own id");
}

/* The answer's context covers what was deleted, and nothing newer. */
static void delete_describe(struct requests *requests, struct request *request,
                            const struct object *, struct map_writer *map)
{
    const struct object *found = &request->read_quorum.merged;
    bool knows = !request->writing.was_applied && !request->options.lww;

    if (request->options.context.data) {
        pack_bin(pack_key(map, "context"), request->options.context);
    } else {
        answer_pack_context(requests, request, knows ? answer_context(requests, found) : NULL, map);
    }
}

const struct operation delete_operation = {
    OPERATION_WRITES,
    .counter = offsetof(struct counters, deletes),
    .start = forwarding_route,
    .repeatable = delete_repeatable,
    .needs_read = delete_needs_read,
    .plan_read = typed_plan_read,
    .mints = delete_is_last_write,
    .hash_content = delete_hash_content,
    .after_read = delete_after_read,
    .apply = delete_apply,
    .describe = delete_describe,
};

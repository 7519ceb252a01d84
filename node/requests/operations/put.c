/* SPDX-License-Identifier: Apache-2.0
 *
 * `put`: adds a value, and removes those that its context covers. With `overwrite` it reads first,
 * and replaces what it has found. */
#include "node/requests/writing.h"
#include "proto/model/context_token.h"
#include "repair/merkle.h"

/* A node that forwards an overwrite does the read itself: see put_prepare_forward. */
static enum request_next put_start(struct requests *requests, struct request *request)
{
    enum request_next next = forwarding_route(requests, request);

    if (next == REQUEST_WRITES || !request->options.overwrite || request->options.lww)
        return next;
    request->writing.reads_for_owner = true;
    change_name(requests, request);
    return REQUEST_READS;
}

static bool put_needs_read(const struct rpc_options *options)
{
    return options->retry || options->overwrite;
}

/* An overwrite is forwarded with the context of the read that was done here, so that all its
 * attempts replace the same values. If that read failed, the owner reads again, because it may see
 * more. */
static void put_prepare_forward(const struct requests *requests, const struct request *request,
                                struct buffer *scratch, struct rpc_options *onward)
{
    if (!onward->overwrite || onward->lww || !request->has_context ||
        request->writing.was_applied || request->read_quorum.outcome != READ_OK ||
        request->context.typed)
        return;
    onward->set &= ~(RPC_OPTION_OVERWRITE | RPC_OPTION_R | RPC_OPTION_PR);
    onward->set |= RPC_OPTION_CONTEXT;
    assert(request->reading.started);
    context_token_encode(&requests->env->keys, request->bucket, request->key, &request->context,
                         scratch);
    onward->context = buffer_bytes(scratch);
}

/* This must not be a CRC, because all values that end in their own CRC have the same one. */
static uint64_t put_hash_content(const struct request *request)
{
    return merkle_hash(0, request->value);
}

/* Whether an overwrite must fail because its read has missed the consistency level, which promises
 * to replace the earlier writes of that level. So does a quorum of several owners. With a sloppy
 * quorum, an overwrite replaces whatever it could read. */
static bool misses_level(const struct request *request)
{
    const enum consistency level = quorums_read_level(&request->options);
    const struct read_quorum *read = &request->read_quorum;

    return ((level != CONSISTENCY_NONE && level != CONSISTENCY_ANY) || request->pr > 1) &&
           read->outcome != READ_OK && !read_quorum_may_delete(read) &&
           !request->writing.was_applied;
}

static bool put_after_read(struct requests *requests, struct request *request)
{
    if (!request->options.overwrite)
        return true;
    if (misses_level(request)) {
        change_fail_read(requests, request,
                         request->read_quorum.outcome == READ_E_TIMEOUT ? RPC_TIMEOUT
                                                                        : RPC_UNAVAILABLE,
                         "an overwrite");
        return false;
    }
    change_take_read_context(requests, request);
    return true;
}

/* Fails the put and returns true if the key holds a counter, set or map. The error is not
 * `wrong_type`, because programs may rely on the documented `bad_request`. */
static bool fail_typed(struct requests *requests, struct request *request,
                       const struct object *object)
{
    const unsigned types = object_types(object, requests->env->wall_ms);

    if (types == 0 || types & 1U << DATA_PLAIN)
        return false;
    request_fail(requests, request, RPC_BAD_REQUEST, &RPC_NOT_APPLIED,
                 "the key holds a %s, which a put cannot replace; change it as a %s, or delete it "
                 "first",
                 data_type_name(data_type_first(types)), data_type_name(data_type_first(types)));
    return true;
}

static enum request_next put_apply(struct requests *requests, struct request *request,
                                   struct object_change *change)
{
    const uint64_t ttl_ms = request->options.ttl_ms;
    struct version version = {.value = request->value,
                              .expires_ms = ttl_ms ? requests->env->wall_ms + ttl_ms : 0};

    if (change_find_attempt(requests, request, change))
        return REQUEST_WRITES;
    if (change->object->typed && fail_typed(requests, request, change->object))
        return REQUEST_ENDS;
    change_add_version(requests, request, change, &version);
    return REQUEST_WRITES;
}

/* Packs the answer's context. It is nil unless the client knows all values: its own is the only
 * one, or the answer returns them all. */
static void put_describe(struct requests *requests, struct request *request,
                         const struct object *object, struct map_writer *map)
{
    bool alone = object->version_count == 1 &&
                 request_id_same_name(&object->versions[0].request_id, &request->writing.name);
    bool knows = alone || request->options.return_body;

    answer_pack_context(requests, request, knows ? answer_context(requests, object) : NULL, map);
}

const struct operation put_operation = {
    OPERATION_WRITES,
    .counter = offsetof(struct counters, puts),
    .start = put_start,
    .repeatable = operation_always,
    .needs_read = put_needs_read,
    .prepare_forward = put_prepare_forward,
    .plan_read = writing_plan_read,
    .needs_space = true,
    .grows = operation_always,
    .mints = operation_always,
    .hash_content = put_hash_content,
    .after_read = put_after_read,
    .apply = put_apply,
    .describe = put_describe,
};

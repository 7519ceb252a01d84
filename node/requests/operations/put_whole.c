/* SPDX-License-Identifier: Apache-2.0
 *
 * `put` with `whole`: stores all values and items of a key in one write, for imports and restores.
 * It reads first. Without `overwrite` it stores only a key that is absent. So a client that is
 * interrupted leaves no partial key, and a second attempt finds the first under the key's lock.
 *
 * What it finds may be such an attempt, which still awaits its sync. An import takes a `conflict`
 * to mean that the key is done. So unless `dw` is 0, that answer waits until the content is as safe
 * as the put would have made it. */
#include "node/requests/lww.h"
#include "node/requests/regions/regions.h"
#include "node/requests/types/types.h"
#include "node/requests/writing.h"
#include "proto/base/bits.h"
#include "proto/base/memory.h"
#include "proto/wire/rpc_whole.h"
#include "repair/merkle.h"

#include <inttypes.h>

static bool whole_needs_read(const struct rpc_options *)
{
    return true;
}

/* Only owners can say that the key is absent. */
static void whole_plan_read(struct requests *requests, struct request *request,
                            struct read_options *options)
{
    writing_plan_read(requests, request, options);
    options->notfound_ok = false;
    options->want_full = true;
}

static uint64_t whole_hash_content(const struct request *request)
{
    return merkle_hash(DATA_PLAIN, request->value);
}

static bool whole_after_read(struct requests *requests, struct request *request)
{
    const struct read_quorum *read = &request->read_quorum;
    struct quorum_origin origin;

    if (read->outcome == READ_OK || read_quorum_may_delete(read))
        return true;
    origin = options_origin(request, RPC_OPTION_R);
    request_fail(requests, request, RPC_INCOMPLETE, &RPC_RETRY_AFTER(RETRY_LATER_MS, false),
                 "a put with `whole` reads first, and fewer than %s%u owners answered%s%s",
                 origin.label, request->r, origin.text,
                 options_advise_sloppy(request, RPC_OPTION_R, (int)read_quorum_owners(read)));
    return false;
}

/* --- comparing --- */

/* Whether readers see only the last write. As in a listing, that is so in an `lww` bucket, or if
 * all versions are `lww`. */
static bool shows_last_write(const struct request *request, const struct object *object)
{
    for (unsigned i = 0; !request->options.lww && i < object->version_count; i++) {
        if (!(object->versions[i].flags & VERSION_LWW))
            return false;
    }
    return true;
}

static bool same_part(const struct item *a, const struct item *b)
{
    return a->kind == b->kind && a->count == b->count && a->expires_ms == b->expires_ms &&
           bytes_equal(a->name, b->name) && bytes_equal(a->value, b->value);
}

/* Whether the key's siblings equal `values`, in any order. It reorders `values`. */
static bool same_values(const struct version **shown, unsigned count, const struct object *object,
                        struct items *values)
{
    const struct version *latest[DATA_PLAIN] = {0}; /* the plain winner, and one of each type */
    unsigned matched = 0;

    (void)object_shown(object, 0, true, latest);
    for (unsigned i = 0; i < count && !version_is_item(shown[i]); i++) {
        const bool wins = shown[i]->flags & VERSION_LWW && shown[i] == latest[0];
        const struct item found = {.kind = (enum item_kind)(wins ? WHOLE_LAST_WRITE : WHOLE_VALUE),
                                   .value = shown[i]->value,
                                   .expires_ms = shown[i]->expires_ms};
        unsigned at = matched;
        struct item given;

        while (at < values->count && !same_part(&values->at[at], &found))
            at++;
        if (at == values->count)
            return false;
        given = values->at[at];
        values->at[at] = values->at[matched];
        values->at[matched++] = given;
    }
    return matched == values->count;
}

static bool same_items(const struct object *object, const struct whole_key *key, uint64_t wall_ms)
{
    CLEANUP(items_fini) struct items found = {0};

    if (object->typed)
        items_of(&found, object, wall_ms);
    if (found.count != key->items.count)
        return false;
    for (unsigned i = 0; i < found.count; i++) {
        if (!same_part(&found.at[i], &key->items.at[i]))
            return false;
    }
    return found.count == 0 || (typed_lifetime_ms(object) == (uint64_t)key->lifetime.count &&
                                (key->lifetime.expires_ms == 0 ||
                                 key->lifetime.expires_ms == typed_lifetime(object)->expires_ms));
}

/* Compares what readers see of the key with the request's content. */
static enum rpc_reason compare(const struct requests *requests, const struct request *request,
                               const struct object *object, struct whole_key *key)
{
    const uint64_t wall_ms = requests->env->wall_ms;
    CLEANUP(mem_freep) const struct version **shown = NULL;
    unsigned count = 0;

    if (object->version_count > 0) {
        shown = mem_alloc(object->version_count * sizeof(struct version *));
        count = object_shown(object, wall_ms, shows_last_write(request, object), shown);
    }
    if (count == 0)
        return key->values.count + key->items.count > 0 ? REASON_ABSENT : REASON_EQUAL;
    return same_values(shown, count, object, &key->values) && same_items(object, key, wall_ms)
               ? REASON_EQUAL
               : REASON_DIFFERS;
}

static enum request_next fail_conflict(struct requests *requests, struct request *request,
                                       enum rpc_reason found)
{
    struct rpc_details details = RPC_NOT_APPLIED;

    details.reason = found;
    return request_fail(requests, request, RPC_CONFLICT, &details, "nothing was stored; the key %s",
                        found == REASON_EQUAL    ? "has this content already"
                        : found == REASON_ABSENT ? "is absent"
                                                 : "has other content");
}

/* Whether the read has shown that enough owners have synced `object`. While the partition moves, or
 * with a quorum of several regions, the write needs more owners than the read has asked. */
static bool is_synced(const struct request *request, const struct object *object)
{
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    uint32_t holders;

    if (request->preflist.other_owners || rpc_quorum_is_wide(request->options.w))
        return false;
    object_encode(object, &encoded);
    holders = read_quorum_holders(&request->read_quorum, buffer_bytes(&encoded)) &
              ~request->reading.unsynced;
    return BITS_COUNT(holders) >= MAX(request->w, MAX(request->pw, request->dw));
}

/* Leaves the key's content as it is. If that may not be synced, it is replicated like a repeated
 * write, and whole_answer_write reports the conflict. */
static enum request_next keep_content(struct requests *requests, struct request *request,
                                      const struct object *object, enum rpc_reason found)
{
    if (request->dw == 0 || request->options.plan || object_empty(object) ||
        read_quorum_lost(&request->read_quorum) || is_synced(request, object))
        return fail_conflict(requests, request, found);
    request->writing.was_applied = true;
    request->writing.conflict = found;
    return REQUEST_WRITES;
}

/* --- changing --- */

/* Checks the number and size of the new values and items. writing.c checks the other limits
 * later. */
static enum request_next check_limits(struct requests *requests, struct request *request,
                                      const struct whole_key *key)
{
    const struct node_config *config = &requests->env->config;
    const struct items *values = &key->values;

    if (values->count > config->siblings_max) {
        return request_fail(requests, request, RPC_TOO_MANY_SIBLINGS, &RPC_NOT_APPLIED,
                            "the key would have %u siblings, but siblings_max is %u", values->count,
                            config->siblings_max);
    }
    for (unsigned i = 0; i < values->count; i++) {
        if (values->at[i].value.size > config->value_bytes_max) {
            return request_fail(requests, request, RPC_TOO_LARGE, &RPC_NOT_APPLIED,
                                "a value has %zu bytes, but value_bytes_max is %" PRIu64,
                                values->at[i].value.size, (uint64_t)config->value_bytes_max);
        }
    }
    if (key->items.count > typed_items_max(requests)) {
        return request_fail(requests, request, RPC_TOO_LARGE, &RPC_NOT_APPLIED,
                            "the key would have %u items, but the limit is %u", key->items.count,
                            typed_items_max(requests));
    }
    return REQUEST_WRITES;
}

/* Replaces all items of the object with those of `key`. Sets request->context to cover the old
 * object. Returns as operation.apply does. */
static enum request_next replace_items(struct requests *requests, struct request *request,
                                       struct object_change *change, const struct whole_key *key,
                                       uint64_t stamp)
{
    const struct typed_usage before = typed_usage(change->object, requests->env->wall_ms);
    const struct editor spare = requests->spare_editor;
    struct edit_rules rules;
    enum request_next next;

    typed_begin(requests, request, change, &rules);
    context_of(&request->context, change->object);
    rules.seen = &request->context;
    edit_delete(&requests->editor, change->object, &rules);
    next = typed_end(requests, request, change, &rules);
    if (next != REQUEST_WRITES || key->items.count == 0)
        return next;
    /* Swap editors, because the removed counters point into the first one's memory. */
    requests->spare_editor = requests->editor;
    requests->editor = spare;
    rules.seen = NULL;
    rules.stamp = stamp;
    rules.flags = typed_item_flags(request);
    edit_add(&requests->editor, change->object, &key->items, &key->lifetime, &rules);
    next = typed_end(requests, request, change, &rules);
    if (next != REQUEST_WRITES || request->options.force)
        return next;
    return typed_check_limits(requests, request, change->object, before);
}

/* Adds the values as siblings. Each needs a request id of its own, or readers would take them for
 * attempts of one write. The last value gets the request's id, unless an item has it. */
static void add_values(struct requests *requests, struct request *request,
                       struct object_change *change, const struct whole_key *key, uint64_t stamp)
{
    const struct request_id name = request->writing.name;
    const bool lww = request->options.lww;

    request->options.lww = false; /* ignore a bucket's default */
    for (unsigned i = 0; i < key->values.count; i++) {
        const struct item *value = &key->values.at[i];
        const unsigned ordinal = key->values.count - 1 - i + (key->items.count > 0);
        struct version version = {.value = value->value, .expires_ms = value->expires_ms};

        if ((unsigned)value->kind == WHOLE_LAST_WRITE) {
            version.flags = VERSION_LWW;
            version.stamp = stamp;
        }
        request->writing.name.bytes[9] ^= (uint8_t)ordinal;
        request->writing.name.bytes[10] ^= (uint8_t)(ordinal >> 8);
        change_add_version(requests, request, change, &version);
        request->writing.name = name;
    }
    request->options.lww = lww;
}

/* The `lww` timestamp for the new content. Without `overwrite` it barely exceeds that of the key's
 * last delete, so any concurrent write wins. */
static uint64_t stamp_for(const struct requests *requests, const struct request *request,
                          const struct object *object)
{
    const uint64_t least = request->options.overwrite ? lww_stamp_of_us(requests->env->wall_us) : 0;

    return MAX(object_stamp(object) + 1, least);
}

static enum request_next replace(struct requests *requests, struct request *request,
                                 struct object_change *change, const struct whole_key *key)
{
    const uint64_t stamp = stamp_for(requests, request, change->object);

    request->has_context = false;
    if (change->object->typed || key->items.count > 0) {
        const enum request_next next = replace_items(requests, request, change, key, stamp);

        if (next != REQUEST_WRITES)
            return next;
        context_keep_plain(&request->context);
    } else {
        context_of(&request->context, change->object);
    }
    request->has_context = true;
    object_delete(change->object, &request->context);
    add_values(requests, request, change, key, stamp);
    return REQUEST_WRITES;
}

static enum request_next whole_apply(struct requests *requests, struct request *request,
                                     struct object_change *change)
{
    CLEANUP(whole_key_fini) struct whole_key key = {0};
    const char *fault = rpc_whole_decode(request->value, requests->env->wall_ms, &key);
    enum request_next next;
    enum rpc_reason found;

    if (fault) {
        return request_fail(requests, request, RPC_BAD_REQUEST, &RPC_NOT_APPLIED,
                            "the value is no whole key: %s", fault);
    }
    if (!request->options.plan && change_find_attempt(requests, request, change))
        return REQUEST_WRITES;
    typed_join_read(requests, request, change->object);
    next = change->object->typed ? typed_catch_up(requests, request, change) : REQUEST_WRITES;
    if (next != REQUEST_WRITES)
        return next;
    found = compare(requests, request, change->object, &key);
    /* A retry that finds equal items counts as applied, because counters do not show which request
     * wrote them. It still replicates them, because the first attempt may have missed its
     * quorum. */
    if (found == REASON_EQUAL && request->options.retry && !request->options.plan &&
        key.items.count > 0) {
        request->writing.was_applied = true;
        return REQUEST_WRITES;
    }
    if (found == REASON_EQUAL || (found == REASON_DIFFERS && !request->options.overwrite))
        return keep_content(requests, request, change->object, found);
    next = request->options.force ? REQUEST_WRITES : check_limits(requests, request, &key);
    if (next != REQUEST_WRITES)
        return next;
    if (request->options.plan)
        return fail_conflict(requests, request, found);
    request->writing.replaces_content = found == REASON_DIFFERS;
    return replace(requests, request, change, &key);
}

static void whole_describe(struct requests *, struct request *request, const struct object *,
                           struct map_writer *map)
{
    pack_bool(pack_key(map, "replaced"), request->writing.replaces_content);
}

static void whole_answer_write(struct requests *requests, struct request *request)
{
    if (request->writing.conflict != REASON_NONE && request->write_quorum.outcome == WRITE_OK &&
        regions_agree(request))
        fail_conflict(requests, request, request->writing.conflict);
    else
        writing_answer(requests, request, request);
}

const struct operation put_whole_operation = {
    OPERATION_WRITES,
    .counter = offsetof(struct counters, puts),
    .judges_expiry = true,
    .start = forwarding_route,
    .repeatable = operation_always,
    .needs_read = whole_needs_read,
    .plan_read = whole_plan_read,
    .needs_space = true,
    .grows = operation_always,
    .mints = operation_always,
    .hash_content = whole_hash_content,
    .after_read = whole_after_read,
    .apply = whole_apply,
    .describe = whole_describe,
    .answer_write = whole_answer_write,
};

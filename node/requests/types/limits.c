/* SPDX-License-Identifier: Apache-2.0
 *
 * The limits of a set or a map. They count what a reader sees. Removed counters have a separate,
 * higher limit, because a key must keep them while a member is away. */
#include "node/requests/types/types.h"

enum {
    REMOVED_TIMES = 4, /* removed counters may reach this many times the limit on items, ... */
    REMOVED_BYTES_TIMES = 16, /* ... and this many times the limit on bytes */
    AMOUNT_SIZE = 8,
};

unsigned typed_items_max(const struct requests *requests)
{
    const unsigned knob = requests->env->config.type_items_max;

    return knob ? knob : TYPED_ITEMS_MAX;
}

bool typed_may_pass_limits(const struct requests *requests, const struct request *request,
                           const struct object *object)
{
    const unsigned changes = requests->editor.changes.count;

    return !request->options.force &&
           (object->version_count + changes > typed_items_max(requests) ||
            object_value_bytes(object) + request->value.size + (size_t)changes * AMOUNT_SIZE >
                TYPED_BYTES_MAX);
}

/* Fails a write that grows the key beyond a limit. If merges have taken a key past a limit, it can
 * still shrink, and its counters can still be incremented. */
enum request_next typed_check_limits(struct requests *requests, struct request *request,
                                     const struct object *object, struct typed_usage before)
{
    const struct typed_usage after = typed_usage(object, requests->env->wall_ms);
    const unsigned items_max = typed_items_max(requests);
    const char *type = request->change.type ? data_type_name(request->change.type) : "key";

    if (after.items > items_max && after.items > before.items) {
        return request_fail(requests, request, RPC_TOO_LARGE, &RPC_NOT_APPLIED,
                            "the %s would have %u items, but the limit is %u; remove some, or "
                            "split it over several keys",
                            type, after.items, items_max);
    }
    if (after.bytes > TYPED_BYTES_MAX && after.bytes > before.bytes) {
        return request_fail(requests, request, RPC_TOO_LARGE, &RPC_NOT_APPLIED,
                            "the %s would have %zu bytes, but the limit is %d; remove some items, "
                            "or split it over several keys",
                            type, after.bytes, TYPED_BYTES_MAX);
    }
    if (after.counters > before.counters &&
        (before.removed >= REMOVED_TIMES * items_max ||
         before.removed_bytes >= (size_t)REMOVED_BYTES_TIMES * TYPED_BYTES_MAX)) {
        return request_fail(requests, request, RPC_TOO_LARGE, &RPC_NOT_APPLIED,
                            "the key has %u removed counters, and takes no new one until it can "
                            "forget them; that needs all members to be up for a few epochs",
                            before.removed);
    }
    return REQUEST_WRITES;
}

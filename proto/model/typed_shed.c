/* SPDX-License-Identifier: Apache-2.0
 *
 * Drops a map's removed counters during writes, because a busy key is never purged
 * (node/TYPES.md). */
#include "proto/base/memory.h"
#include "proto/model/typed_private.h"

#include <stdlib.h>

static bool all_are_empty(const struct sorted_versions *sorted, unsigned first, unsigned end)
{
    for (unsigned i = first; i < end; i++) {
        if (!(sorted->at[i]->flags & VERSION_DELETED))
            return false;
    }
    return true;
}

static void drop_marked(struct object *object, const bool *dropped)
{
    unsigned kept = 0;

    for (unsigned i = 0; i < object->version_count; i++) {
        if (!dropped[i])
            object->versions[kept++] = object->versions[i];
    }
    object->version_count = kept;
}

void typed_shed(struct object *object, uint64_t settled, struct context *ret_scattered)
{
    CLEANUP(sorted_versions_fini) struct sorted_versions sorted = sort_versions(object, 0);
    CLEANUP(mem_freep) bool *dropped = mem_alloc(object->version_count * sizeof(*dropped));
    CLEANUP(counter_fini) struct counter counter = {0};

    context_clear(ret_scattered);
    for (unsigned first = 0, end; first < sorted.count; first = end) {
        const bool empty = all_are_empty(&sorted, first, end = item_end(&sorted, first));

        if (!version_is_counter(sorted.at[first]) || (end - first == 1 && !empty))
            continue;
        join_counter(&counter, &sorted, first, end);
        if (counter_value(&counter).shows || counter_last_epoch(&counter) > settled)
            continue;
        ret_scattered->typed |= !empty;
        for (unsigned i = first; i < end; i++) {
            if (empty)
                dropped[sorted.at[i] - object->versions] = true;
            else
                note_counter(ret_scattered, sorted.at[i]);
        }
    }
    drop_marked(object, dropped);
}

static int counter_order(const void *one, const void *other)
{
    const struct version *a = one, *b = other;

    if (a->type != b->type)
        return a->type < b->type ? -1 : 1;
    if (a->expires_ms != b->expires_ms)
        return a->expires_ms < b->expires_ms ? -1 : 1;
    return bytes_compare(item_name(a), item_name(b));
}

static bool includes(const struct version *version, const struct version *other)
{
    CLEANUP(counter_fini) struct counter counter = {0};
    CLEANUP(buffer_fini) struct buffer joined = {0};

    counter_join_encoded(&counter, item_payload(version));
    counter_join_encoded(&counter, item_payload(other));
    counter_encode(&counter, &joined);
    return bytes_equal(buffer_bytes(&joined), item_payload(version));
}

/* Whether one of the sorted versions in `gone` already includes `version`. */
static bool is_included(const struct version *version, const struct version *gone, unsigned count)
{
    unsigned at = LOWER_BOUND(i, count, counter_order(&gone[i], version) < 0);

    for (; at < count && counter_order(&gone[at], version) == 0; at++) {
        if (includes(&gone[at], version))
            return true;
    }
    return false;
}

void typed_drop_included(struct object *object, struct buffer *emptied)
{
    struct version *gone = (struct version *)emptied->data;
    const unsigned count = (unsigned)(emptied->size / sizeof(*gone));
    CLEANUP(mem_freep) bool *dropped = mem_alloc(object->version_count * sizeof(*dropped));

    qsort(gone, count, sizeof(*gone), counter_order);
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        dropped[i] = version_is_counter(version) && !(version->flags & VERSION_DELETED) &&
                     is_included(version, gone, count);
    }
    drop_marked(object, dropped);
}

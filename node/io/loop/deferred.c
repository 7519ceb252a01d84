/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/loop/deferred.h"

#include "proto/base/memory.h"

#include <stdlib.h>

enum { BYTES_KEPT_MAX = 4 << 20 }; /* a larger list is freed when it is empty */

static void push(struct deferred_list *list, const struct effect *effect, struct bytes bytes,
                 uint64_t order)
{
    struct deferred_entry *entry;

    if (list->count == list->capacity) {
        list->capacity = MAX(16U, list->capacity * 2);
        list->at = mem_resize(list->at, list->capacity, sizeof(*list->at));
    }
    if (list->count == 0 || effect->after.write < list->first_write)
        list->first_write = effect->after.write;
    entry = &list->at[list->count++];
    entry->effect = *effect;
    entry->effect.bytes_at = list->bytes.size;
    entry->effect.bytes_size = bytes.size;
    entry->order = order;
    buffer_append(&list->bytes, bytes.data, bytes.size);
}

static struct bytes bytes_at(const struct deferred_list *list, unsigned index)
{
    const struct effect *effect;

    assert(list->at && index < list->count);
    effect = &list->at[index].effect;
    if (effect->bytes_size == 0)
        return bytes_of(NULL, 0);
    return bytes_of(list->bytes.data + effect->bytes_at, effect->bytes_size);
}

static void copy(struct deferred_list *list, const struct deferred_list *from, unsigned index)
{
    push(list, &from->at[index].effect, bytes_at(from, index), from->at[index].order);
}

static void swap(struct deferred_list *a, struct deferred_list *b)
{
    struct deferred_list kept = *a;

    *a = *b;
    *b = kept;
}

static void list_fini(struct deferred_list *list)
{
    mem_free(list->at);
    buffer_fini(&list->bytes);
    *list = (struct deferred_list){0};
}

static void clear_list(struct deferred_list *list)
{
    list->count = 0;
    buffer_clear(&list->bytes);
    if (list->bytes.capacity > BYTES_KEPT_MAX)
        list_fini(list);
}

void deferred_add(struct deferred *deferred, const struct effect *effect, struct bytes bytes)
{
    assert(effect->after.write > 0);
    push(effect->after.synced ? &deferred->synced : &deferred->written, effect, bytes,
         deferred->order++);
}

static bool has_ready(const struct deferred_list *list, uint64_t reached)
{
    return list->count > 0 && list->first_write <= reached;
}

static unsigned count_ready(const struct deferred_list *list, uint64_t reached)
{
    unsigned count = 0;

    if (!has_ready(list, reached))
        return 0;
    for (unsigned i = 0; i < list->count; i++)
        count += list->at[i].effect.after.write <= reached;
    return count;
}

/* Moves the effects of `list` that are ready to the end of `deferred->ready`. */
static void take_ready(struct deferred *deferred, struct deferred_list *list, uint64_t reached)
{
    const unsigned count = count_ready(list, reached);

    if (count == 0)
        return;
    if (count == list->count && deferred->ready.count == 0) {
        swap(list, &deferred->ready);
        return;
    }
    for (unsigned i = 0; i < list->count; i++) {
        const bool ready = list->at[i].effect.after.write <= reached;

        copy(ready ? &deferred->ready : &deferred->spare, list, i);
    }
    swap(list, &deferred->spare);
    clear_list(&deferred->spare);
}

static int compare_order(const void *a, const void *b)
{
    const struct deferred_entry *left = a, *right = b;

    return (left->order > right->order) - (left->order < right->order);
}

static void refill(struct deferred *deferred, uint64_t written, uint64_t synced)
{
    unsigned count;

    deferred->ready_next = 0;
    clear_list(&deferred->ready);
    take_ready(deferred, &deferred->written, written);
    count = deferred->ready.count;
    take_ready(deferred, &deferred->synced, synced);
    if (count > 0 && count < deferred->ready.count) {
        qsort(deferred->ready.at, deferred->ready.count, sizeof(*deferred->ready.at),
              compare_order);
    }
}

bool deferred_next(struct deferred *deferred, uint64_t written, uint64_t synced,
                   const struct effect **ret_effect, struct bytes *ret_bytes)
{
    assert(synced <= written);
    if (deferred->ready.count == 0 && !has_ready(&deferred->written, written) &&
        !has_ready(&deferred->synced, synced))
        return false;
    if (deferred->ready_next == deferred->ready.count)
        refill(deferred, written, synced);
    if (deferred->ready_next == deferred->ready.count)
        return false;
    *ret_effect = &deferred->ready.at[deferred->ready_next].effect;
    *ret_bytes = bytes_at(&deferred->ready, deferred->ready_next);
    deferred->ready_next++;
    return true;
}

bool deferred_wants_sync(const struct deferred *deferred, uint64_t written)
{
    return deferred->synced.count > 0 && deferred->synced.first_write <= written;
}

static bool merge_conditions(const struct deferred_list *list, enum effect_kind kind, uint64_t to,
                             struct after *after)
{
    bool found = false;

    for (unsigned i = 0; i < list->count; i++) {
        const struct effect *effect = &list->at[i].effect;

        if (effect->kind != kind || effect->to != to)
            continue;
        found = true;
        after->write = MAX(after->write, effect->after.write);
        after->synced = after->synced || effect->after.synced;
    }
    return found;
}

bool deferred_find_condition(const struct deferred *deferred, enum effect_kind kind, uint64_t to,
                             struct after *ret_after)
{
    struct after after = {0};
    bool written = merge_conditions(&deferred->written, kind, to, &after);
    bool synced = merge_conditions(&deferred->synced, kind, to, &after);

    if (written || synced)
        *ret_after = after;
    return written || synced;
}

const struct effect *deferred_waiting_at(const struct deferred *deferred, unsigned index)
{
    if (index < deferred->written.count)
        return &deferred->written.at[index].effect;
    index -= deferred->written.count;
    return index < deferred->synced.count ? &deferred->synced.at[index].effect : NULL;
}

static void drop(struct deferred *deferred, struct deferred_list *list)
{
    for (unsigned i = 0; i < list->count; i++) {
        if (list->at[i].effect.kind == EFFECT_CLIENT_CLOSE)
            copy(&deferred->ready, list, i);
    }
    clear_list(list);
}

void deferred_drop(struct deferred *deferred)
{
    drop(deferred, &deferred->written);
    drop(deferred, &deferred->synced);
}

uint64_t deferred_count(const struct deferred *deferred)
{
    return (uint64_t)deferred->written.count + deferred->synced.count + deferred->ready.count -
           deferred->ready_next;
}

void deferred_shrink(struct deferred *deferred, uint64_t bytes)
{
    struct deferred_list *lists[] = {&deferred->written, &deferred->synced, &deferred->ready,
                                     &deferred->spare};

    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        if (lists[i]->count == 0 && lists[i]->bytes.capacity > bytes)
            list_fini(lists[i]);
}

void deferred_fini(struct deferred *deferred)
{
    list_fini(&deferred->written);
    list_fini(&deferred->synced);
    list_fini(&deferred->ready);
    list_fini(&deferred->spare);
    *deferred = (struct deferred){0};
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/deferred.h"

#include "proto/memory.h"

#include <stdlib.h>

enum { BYTES_KEPT_MAX = 4 << 20 }; /* an empty list that grew larger is given back */

static void push(struct held_list *list, const struct effect *effect, struct bytes bytes,
                 uint64_t order)
{
    struct held_entry *entry;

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

static struct bytes bytes_at(const struct held_list *list, unsigned index)
{
    const struct effect *effect;

    assert(list->at && index < list->count);
    effect = &list->at[index].effect;
    if (effect->bytes_size == 0)
        return bytes_of(NULL, 0);
    return bytes_of(list->bytes.data + effect->bytes_at, effect->bytes_size);
}

static void copy(struct held_list *list, const struct held_list *from, unsigned index)
{
    push(list, &from->at[index].effect, bytes_at(from, index), from->at[index].order);
}

static void swap(struct held_list *a, struct held_list *b)
{
    struct held_list kept = *a;

    *a = *b;
    *b = kept;
}

static void list_fini(struct held_list *list)
{
    mem_free(list->at);
    buffer_fini(&list->bytes);
    *list = (struct held_list){0};
}

static void clear(struct held_list *list)
{
    list->count = 0;
    buffer_clear(&list->bytes);
    if (list->bytes.capacity > BYTES_KEPT_MAX)
        list_fini(list);
}

void held_add(struct held *held, const struct effect *effect, struct bytes bytes)
{
    assert(effect->after.write > 0);
    push(effect->after.synced ? &held->synced : &held->written, effect, bytes, held->order++);
}

static unsigned count_ready(const struct held_list *list, uint64_t reached)
{
    unsigned count = 0;

    if (list->count == 0 || list->first_write > reached)
        return 0;
    for (unsigned i = 0; i < list->count; i++)
        count += list->at[i].effect.after.write <= reached;
    return count;
}

/* Moves what is ready to the end of held->ready; the others move up. */
static void take_ready(struct held *held, struct held_list *list, uint64_t reached)
{
    const unsigned count = count_ready(list, reached);

    if (count == 0)
        return;
    if (count == list->count && held->ready.count == 0) {
        swap(list, &held->ready);
        return;
    }
    for (unsigned i = 0; i < list->count; i++) {
        const bool ready = list->at[i].effect.after.write <= reached;

        copy(ready ? &held->ready : &held->spare, list, i);
    }
    swap(list, &held->spare);
    clear(&held->spare);
}

static int compare_order(const void *a, const void *b)
{
    const struct held_entry *left = a, *right = b;

    return (left->order > right->order) - (left->order < right->order);
}

static void refill(struct held *held, uint64_t written, uint64_t synced)
{
    unsigned count;

    held->ready_next = 0;
    clear(&held->ready);
    take_ready(held, &held->written, written);
    count = held->ready.count;
    take_ready(held, &held->synced, synced);
    if (count > 0 && count < held->ready.count)
        qsort(held->ready.at, held->ready.count, sizeof(*held->ready.at), compare_order);
}

bool held_next(struct held *held, uint64_t written, uint64_t synced,
               const struct effect **ret_effect, struct bytes *ret_bytes)
{
    assert(synced <= written);
    if (held->ready_next == held->ready.count)
        refill(held, written, synced);
    if (held->ready_next == held->ready.count)
        return false;
    *ret_effect = &held->ready.at[held->ready_next].effect;
    *ret_bytes = bytes_at(&held->ready, held->ready_next);
    held->ready_next++;
    return true;
}

bool held_wants_sync(const struct held *held, uint64_t written)
{
    return held->synced.count > 0 && held->synced.first_write <= written;
}

static bool last_of(const struct held_list *list, enum effect_kind kind, uint64_t to,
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

bool held_last(const struct held *held, enum effect_kind kind, uint64_t to, struct after *ret_after)
{
    struct after after = {0};
    bool written = last_of(&held->written, kind, to, &after);
    bool synced = last_of(&held->synced, kind, to, &after);

    if (written || synced)
        *ret_after = after;
    return written || synced;
}

const struct effect *held_at(const struct held *held, unsigned index)
{
    if (index < held->written.count)
        return &held->written.at[index].effect;
    index -= held->written.count;
    return index < held->synced.count ? &held->synced.at[index].effect : NULL;
}

static void drop(struct held *held, struct held_list *list)
{
    for (unsigned i = 0; i < list->count; i++) {
        if (list->at[i].effect.kind == EFFECT_CLIENT_CLOSE)
            copy(&held->ready, list, i);
    }
    clear(list);
}

void held_drop(struct held *held)
{
    drop(held, &held->written);
    drop(held, &held->synced);
}

uint64_t held_count(const struct held *held)
{
    return (uint64_t)held->written.count + held->synced.count + held->ready.count -
           held->ready_next;
}

void held_fini(struct held *held)
{
    list_fini(&held->written);
    list_fini(&held->synced);
    list_fini(&held->ready);
    list_fini(&held->spare);
    *held = (struct held){0};
}

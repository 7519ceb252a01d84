/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/import/items.h"

#include "proto/base/bits.h"
#include "proto/model/typed.h"

#include <stdlib.h>

enum { CHANGE_BYTES = 256 << 10 };

static struct bytes bytes_in(struct shoal_bytes view)
{
    return bytes_of(view.data, view.size);
}

static bool is_counter(const struct shoal_item *item)
{
    return item->kind == SHOAL_ITEM_COUNTER || item->kind == SHOAL_ITEM_MAP_COUNTER;
}

static uint64_t end_of(const struct shoal_item *item)
{
    return item->expires_ms ? item->expires_ms : UINT64_MAX;
}

/* Sorts by name, kind and expiry. Among the items of one name, those of a counter come first. */
static int compare_items(const void *left, const void *right)
{
    const struct shoal_item *a = &((const struct export_item *)left)->item;
    const struct shoal_item *b = &((const struct export_item *)right)->item;
    const int order = bytes_compare(bytes_in(a->name), bytes_in(b->name));

    if (order || a->kind != b->kind)
        return order ? order : (int)b->kind - (int)a->kind;
    return (end_of(a) > end_of(b)) - (end_of(a) < end_of(b));
}

/* Joins the items that have the same name. A counter keeps one item for each expiry. */
static void join_repeated(struct export_key *key)
{
    unsigned count = 1;

    for (unsigned i = 1; i < key->item_count; i++) {
        struct shoal_item *last = &key->items[count - 1].item;
        const struct shoal_item *item = &key->items[i].item;

        if (!bytes_equal(bytes_in(last->name), bytes_in(item->name)) ||
            (is_counter(item) && item->expires_ms != last->expires_ms))
            key->items[count++] = key->items[i];
        else
            last->count = (int64_t)((uint64_t)last->count + (uint64_t)item->count);
    }
    key->item_count = count;
}

bool import_items_arrange(struct export_key *key, uint64_t now_ms)
{
    unsigned types = 0, count = 0;

    for (unsigned i = 0; i < key->item_count; i++) {
        if (end_of(&key->items[i].item) > now_ms)
            types |= 1U << export_item_type(&key->items[i].item);
    }
    key->type = types ? (enum shoal_type)BITS_FIRST(types) : SHOAL_TYPE_PLAIN;
    for (unsigned i = 0; i < key->item_count; i++) {
        if (end_of(&key->items[i].item) > now_ms &&
            export_item_type(&key->items[i].item) == key->type)
            key->items[count++] = key->items[i];
    }
    key->item_count = count;
    if (count == 0)
        return false;
    qsort(key->items, count, sizeof(*key->items), compare_items);
    join_repeated(key);
    types |= key->value_count > 0 ? 1U << SHOAL_TYPE_PLAIN : 0;
    key->value_count = 0;
    return types != 1U << key->type;
}

/* A counter has one item, or *window*, for each expiry, and an import stores these in the order of
 * their expiry. So if the cluster's counter has the sum and the expiry of the first few windows, an
 * earlier import has stopped there, and only these are marked as done. Any other counter stays as
 * it is. Returns false if it differs from the file's. */
static bool match_counter(struct export_item *windows, unsigned count,
                          const struct shoal_item *found, uint64_t now_ms)
{
    unsigned present = count;
    uint64_t sum = 0;

    for (unsigned i = 0; i < count; i++) {
        sum += end_of(&windows[i].item) > now_ms ? (uint64_t)windows[i].item.count : 0;
        if (sum == (uint64_t)found->count && windows[i].item.expires_ms == found->expires_ms)
            present = i + 1;
    }
    for (unsigned i = 0; i < present; i++)
        windows[i].done = true;
    return present < count || sum == (uint64_t)found->count;
}

/* Marks the items that `found` makes unnecessary. Returns false if the file has another value for
 * that name. */
static bool match(struct export_key *key, const struct shoal_item *found, uint64_t now_ms)
{
    const struct bytes name = bytes_in(found->name);
    const unsigned first =
        LOWER_BOUND(i, key->item_count, bytes_compare(bytes_in(key->items[i].item.name), name) < 0);
    const unsigned end = LOWER_BOUND(i, key->item_count,
                                     bytes_compare(bytes_in(key->items[i].item.name), name) <= 0);
    const struct shoal_item *item;

    if (first == end || export_item_type(found) != key->type)
        return true;
    item = &key->items[first].item;
    if (is_counter(item) && is_counter(found))
        return match_counter(&key->items[first], end - first, found, now_ms);
    for (unsigned i = first; i < end; i++)
        key->items[i].done = true;
    return item->kind == found->kind && bytes_equal(bytes_in(item->value), bytes_in(found->value));
}

bool import_items_match(struct export_key *key, struct shoal_typed found, uint64_t now_ms)
{
    struct shoal_item item = {
        .kind = SHOAL_ITEM_COUNTER, .count = found.value, .expires_ms = found.expires_ms};
    bool equal = found.type != SHOAL_TYPE_COUNTER || match(key, &item, now_ms);

    while (shoal_typed_next(&found, &item))
        equal &= match(key, &item, now_ms);
    return !equal;
}

bool import_items_take(struct export_key *key, uint64_t now_ms, struct buffer *edits,
                       struct shoal_change_request *request)
{
    uint64_t end_ms = UINT64_MAX;
    unsigned count = 0;
    size_t size = 0;

    for (struct export_item *at = key->items; at < key->items + key->item_count; at++) {
        at->done |= end_of(&at->item) <= now_ms;
        end_ms = at->done ? end_ms : MIN(end_ms, end_of(&at->item));
    }
    buffer_clear(edits);
    for (struct export_item *at = key->items; at < key->items + key->item_count; at++) {
        const struct shoal_item *item = &at->item;
        const struct shoal_edit edit = {item->kind == SHOAL_ITEM_VALUE ? SHOAL_EDIT_SET
                                                                       : SHOAL_EDIT_ADD,
                                        item->name, item->value, item->count};

        at->taken = !at->done && end_of(item) == end_ms && count < 2 * TYPED_ITEMS_MAX &&
                    size <= CHANGE_BYTES;
        if (!at->taken)
            continue;
        count++;
        size += item->name.size + item->value.size;
        request->expires_ms = item->expires_ms;
        if (item->kind == SHOAL_ITEM_COUNTER)
            request->amount = item->count;
        else
            buffer_append(edits, &edit, sizeof(edit));
    }
    request->type = key->type;
    /* This is set even for an expiry of 0, so that the bucket's ttl_ms does not apply. */
    request->has_expiry = true;
    request->edits = (const struct shoal_edit *)(const void *)edits->data;
    request->edit_count = edits->size / sizeof(*request->edits);
    return count > 0;
}

bool import_items_have_counter(const struct export_key *key)
{
    for (unsigned i = 0; i < key->item_count; i++) {
        if (key->items[i].taken && is_counter(&key->items[i].item))
            return true;
    }
    return false;
}

void import_items_stored(struct export_key *key)
{
    for (unsigned i = 0; i < key->item_count; i++)
        key->items[i].done |= key->items[i].taken;
}

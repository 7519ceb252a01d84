/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/wire/typed_answer.h"

#include "proto/base/bits.h"
#include "proto/base/memory.h"
#include "proto/base/utf8.h"

#include <inttypes.h>
#include <stdio.h>

static struct items items_with(const struct items *items, enum item_kind kind)
{
    const unsigned first = LOWER_BOUND(i, items->count, items->at[i].kind < kind);
    const unsigned end = LOWER_BOUND(i, items->count, items->at[i].kind <= kind);

    return (struct items){.count = end - first, .at = items->at + first};
}

/* Whether this item is a map's value that has the same name as one of its counters. Where an answer
 * can list a name only once, the counter wins. */
static bool is_hidden(const struct items *items, const struct item *item)
{
    const struct items counters = items_with(items, ITEM_MAP_COUNTER);
    const unsigned at =
        LOWER_BOUND(i, counters.count, bytes_compare(counters.at[i].name, item->name) < 0);

    return item->kind == ITEM_VALUE && at < counters.count &&
           bytes_equal(counters.at[at].name, item->name);
}

/* Text is packed as a string, so that any decoder shows it as text. */
static void pack_readable(struct buffer *buffer, struct bytes bytes)
{
    for (size_t at = 0, size; at < bytes.size; at += size) {
        size = text_character_size(bytes.data + at, bytes.size - at);
        if (size == 0) {
            pack_bin(buffer, bytes);
            return;
        }
    }
    pack_str_bytes(buffer, bytes);
}

static void render_map(const struct items *items, struct buffer *buffer)
{
    const size_t begin = pack_map_begin(buffer);

    for (unsigned i = 0; i < items->count; i++) {
        const struct item *item = &items->at[i];

        if (data_type_of_kind(item->kind) != DATA_MAP || is_hidden(items, item))
            continue;
        pack_readable(buffer, item->name);
        if (item->kind == ITEM_VALUE)
            pack_readable(buffer, item->value);
        else
            pack_int(buffer, item->count);
    }
    pack_map_end(buffer, begin);
}

void items_render(const struct items *items, enum data_type type, struct buffer *buffer)
{
    CLEANUP(items_fini)
    struct items summed = {.count = items->count,
                           .at = mem_copy(items->at, items->count * sizeof(*items->at))};
    struct items part;

    items_sum_windows(&summed);
    part = items_with(&summed, type == DATA_SET ? ITEM_ELEMENT : ITEM_COUNTER);
    if (type == DATA_MAP) {
        render_map(&summed, buffer);
    } else if (type == DATA_SET) {
        pack_array(buffer, part.count);
        for (unsigned i = 0; i < part.count; i++)
            pack_readable(buffer, part.at[i].name);
    } else {
        char digits[24];
        const int size =
            snprintf(digits, sizeof(digits), "%" PRId64, part.count > 0 ? part.at[0].count : 0);

        buffer_append(buffer, digits, (size_t)size);
    }
}

static void pack_part(const struct items *items, enum item_kind kind, const char *name,
                      struct map_writer *map)
{
    const struct items part = items_with(items, kind);

    pack_array(pack_key(map, name), part.count);
    for (unsigned i = 0; i < part.count; i++) {
        if (kind != ITEM_ELEMENT)
            pack_array(map->buffer, 2);
        pack_bin(map->buffer, part.at[i].name);
        if (kind == ITEM_VALUE)
            pack_bin(map->buffer, part.at[i].value);
        else if (kind == ITEM_MAP_COUNTER)
            pack_int(map->buffer, part.at[i].count);
    }
}

static bool tells_expiry(const struct items *items, const struct item *item)
{
    return item->expires_ms > 0 && item->kind != ITEM_COUNTER && !is_hidden(items, item);
}

static void pack_expiry(const struct items *items, struct map_writer *map)
{
    unsigned count = 0;

    for (unsigned i = 0; i < items->count; i++)
        count += tells_expiry(items, &items->at[i]);
    if (count > 0)
        pack_array(pack_key(map, "expiry"), count);
    for (unsigned i = 0; i < items->count; i++) {
        if (!tells_expiry(items, &items->at[i]))
            continue;
        pack_array(map->buffer, 2);
        pack_bin(map->buffer, items->at[i].name);
        pack_uint(map->buffer, items->at[i].expires_ms);
    }
}

void items_pack_answer(struct items *items, unsigned types, struct map_writer *map)
{
    const unsigned others = types & (types - 1);

    items_sum_windows(items);
    if (types)
        pack_str(pack_key(map, "type"), data_type_name(data_type_first(types)));
    else
        pack_nil(pack_key(map, "type"));
    pack_array(pack_key(map, "others"), BITS_COUNT(others));
    BITS_FOR_EACH (type, others)
        pack_str(map->buffer, data_type_name((enum data_type)type));
    if (items->count > 0 && items->at[0].kind == ITEM_COUNTER) {
        pack_int(pack_key(map, "value"), items->at[0].count);
        if (items->at[0].expires_ms > 0)
            pack_uint(pack_key(map, "expires_ms"), items->at[0].expires_ms);
    }
    if (types & 1U << DATA_SET)
        pack_part(items, ITEM_ELEMENT, "elements", map);
    if (types & 1U << DATA_MAP) {
        pack_part(items, ITEM_VALUE, "fields", map);
        pack_part(items, ITEM_MAP_COUNTER, "counters", map);
    }
    pack_expiry(items, map);
}

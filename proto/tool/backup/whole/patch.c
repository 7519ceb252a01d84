/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/whole/patch.h"

#include "proto/model/register.h"

/* The item that replaces an old one. */
struct new_item {
    const struct patch_register *registers;
    size_t count;
    struct layer_item item;
    struct buffer entries;
};

static struct backup_entry names_of(const struct patch_register *chosen)
{
    struct bytes bucket, key;
    const bool is_name = register_name_split(chosen->name, &bucket, &key);

    assert(is_name);
    return (struct backup_entry){.listed = {.bucket = shoal_view(bucket.data, bucket.size),
                                            .key = shoal_view(key.data, key.size)}};
}

static bool is_replaced(const struct new_item *fresh, const struct shoal_entry *listed)
{
    for (size_t i = 0; i < fresh->count; i++) {
        const struct shoal_entry names = names_of(&fresh->registers[i]).listed;

        if (bytes_equal(bytes_of(names.bucket.data, names.bucket.size),
                        bytes_of(listed->bucket.data, listed->bucket.size)) &&
            bytes_equal(bytes_of(names.key.data, names.key.size),
                        bytes_of(listed->key.data, listed->key.size)))
            return true;
    }
    return false;
}

static void count_key(struct layer_item *item)
{
    if (item->keys < ITEM_KEYS_MAX)
        item->keys++;
}

/* Copies the old entries of other keys. Returns false if one is malformed. */
static bool keep_others(struct bytes old, struct new_item *fresh)
{
    for (struct shoal_bytes rest = shoal_view(old.data, old.size); rest.size > 0;) {
        const struct shoal_bytes from = rest;
        struct backup_entry entry;

        if (!backup_entry_next(&rest, &entry))
            return false;
        if (is_replaced(fresh, &entry.listed))
            continue;
        buffer_append(&fresh->entries, from.data, from.size - rest.size);
        fresh->item.damaged |= entry.damaged;
        if (!entry.damaged)
            count_key(&fresh->item);
    }
    return true;
}

/* The item gets a hash that no owner has, so the next backup reads its position again. */
static void add_registers(struct new_item *fresh)
{
    for (size_t i = 0; i < fresh->count; i++) {
        const struct shoal_register state = fresh->registers[i].state;
        const struct backup_entry names = names_of(&fresh->registers[i]);

        if (state.version == 0)
            continue;
        backup_entry_pack_register(&names, state, state.version, &fresh->entries);
        count_key(&fresh->item);
    }
    fresh->item.hash = digest64(buffer_bytes(&fresh->entries));
    fresh->item.size = (uint32_t)fresh->entries.size;
    fresh->item.gone = fresh->entries.size == 0;
}

static bool replace_item(struct patch *patch, const struct layer_item *old, struct new_item *fresh)
{
    CLEANUP(buffer_fini) struct buffer entries = {0};

    for (struct bytes piece; old->size > 0 && (piece = stack_entries(&patch->stack)).size > 0;)
        buffer_append(&entries, piece.data, piece.size);
    if (patch->stack.failed)
        return false;
    if (!keep_others(buffer_bytes(&entries), fresh))
        return stack_fail(&patch->stack);
    add_registers(fresh);
    if (bytes_equal(buffer_bytes(&entries), buffer_bytes(&fresh->entries)))
        return true;
    if (!layer_add(&patch->writer, &fresh->item))
        return false;
    stream_write(&patch->writer.data, buffer_bytes(&fresh->entries));
    patch->part.keys = patch->part.keys + fresh->item.keys - old->keys;
    patch->part.damaged = patch->part.damaged + fresh->item.damaged - old->damaged;
    patch->keys += fresh->count;
    patch->added_weight += fresh->item.gone ? 0 : item_weight(&fresh->item);
    patch->hidden_weight += old->gone ? 0 : item_weight(old);
    return true;
}

static bool open_part(struct patch *patch)
{
    const struct layer_span span = {patch->number, patch->part.layer_count, patch->part.layers};

    patch->is_open = true;
    patch->writer.dir = patch->dir;
    if (!stack_open(&patch->stack, patch->dir, span, true))
        return false;
    patch->stack.seeks = true;
    patch->ahead = stack_next(&patch->stack);
    return true;
}

bool patch_replace(struct patch *patch, uint64_t position, const struct patch_register *registers,
                   size_t count)
{
    static const struct layer_item none = {.gone = true};
    struct new_item fresh = {.registers = registers, .count = count, .item.position = position};
    bool has_old, good;

    assert(position >> (64 - PART_BITS) == patch->number);
    if (!patch->is_open && !open_part(patch))
        return false;
    while (patch->ahead && patch->ahead->position < position)
        patch->ahead = stack_next(&patch->stack);
    has_old = patch->ahead && patch->ahead->position == position;
    good = replace_item(patch, has_old ? patch->ahead : &none, &fresh);
    buffer_fini(&fresh.entries);
    return good;
}

bool patch_finish(struct patch *patch)
{
    if (!layer_finish(&patch->writer))
        return false;
    part_replace(&patch->part, patch->part.layer_count, 0, &patch->writer.layer);
    return true;
}

void patch_fini(struct patch *patch)
{
    stack_close(&patch->stack);
    layer_writer_fini(&patch->writer);
}

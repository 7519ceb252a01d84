/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/whole/patch.h"

#include "proto/base/memory.h"
#include "proto/model/register.h"

#include <stdlib.h>

enum { OVERHEAD_BYTES = 32 }; /* for a result's pointers, and for the allocator */

struct result {
    uint64_t position;
    size_t order; /* how many results came before it */
    struct bytes bucket, key;
    struct shoal_register found;
    uint64_t known_version;
    uint8_t room[];
};

/* The results for one position. That is nearly always one register, but two keys may share it. */
struct results {
    struct result **at;
    size_t count;
};

/* The item that replaces an old one. */
struct new_item {
    struct layer_item item;
    struct buffer entries;
};

static struct results results_of(const struct buffer *pointers)
{
    return (struct results){(struct result **)(void *)pointers->data,
                            pointers->size / sizeof(struct result *)};
}

void patch_add(struct patch *patch, const struct backup_info *info, struct bytes name,
               struct shoal_register found, uint64_t known_version)
{
    const size_t size = sizeof(struct result) + name.size + found.value.size;
    struct result *result = mem_alloc(size);
    uint8_t *at = result->room;
    const bool is_name =
        register_name_split(bytes_copy_to(&at, name), &result->bucket, &result->key);

    assert(is_name);
    result->position = backup_position(info, shoal_view(result->bucket.data, result->bucket.size),
                                       shoal_view(result->key.data, result->key.size), true);
    result->order = results_of(&patch->registers).count;
    result->found = found;
    result->found.value = shoal_view(
        bytes_copy_to(&at, bytes_of(found.value.data, found.value.size)).data, found.value.size);
    result->known_version = known_version;
    buffer_append(&patch->registers, &result, sizeof(struct result *));
    patch->bytes += size + OVERHEAD_BYTES;
}

void patch_clear(struct patch *patch)
{
    const struct results all = results_of(&patch->registers);

    for (size_t i = 0; i < all.count; i++)
        mem_free(all.at[i]);
    buffer_fini(&patch->registers);
    patch->bytes = 0;
}

/* --- choosing a part's results --- */

static int compare_names(const struct result *a, const struct result *b)
{
    const int order = bytes_compare(a->bucket, b->bucket);

    return order != 0 ? order : bytes_compare(a->key, b->key);
}

static int compare_results(const void *left, const void *right)
{
    const struct result *a = *(struct result *const *)left, *b = *(struct result *const *)right;
    const int order = compare_names(a, b);

    if (a->position != b->position)
        return a->position < b->position ? -1 : 1;
    return order != 0 ? order : (a->order > b->order) - (a->order < b->order);
}

/* Returns the last result of each register in the part, sorted by position. */
static struct results choose(const struct patch *patch, unsigned number, struct buffer *pointers)
{
    const struct results all = results_of(&patch->registers);
    struct results chosen;
    size_t kept = 0;

    for (size_t i = 0; i < all.count; i++) {
        if (all.at[i]->position >> (64 - PART_BITS) == number)
            buffer_append(pointers, &all.at[i], sizeof(struct result *));
    }
    chosen = results_of(pointers);
    if (chosen.count > 1)
        qsort(chosen.at, chosen.count, sizeof(struct result *), compare_results);
    for (size_t i = 0; i < chosen.count; i++) {
        struct result *result = chosen.at[i];

        if (kept > 0 && compare_names(chosen.at[kept - 1], result) == 0) {
            kept--;
            result->known_version = MAX(result->known_version, chosen.at[kept]->known_version);
        }
        chosen.at[kept++] = result;
    }
    chosen.count = kept;
    return chosen;
}

/* --- one position --- */

static struct result *result_for(struct results results, const struct shoal_entry *listed)
{
    for (size_t i = 0; i < results.count; i++) {
        struct result *result = results.at[i];

        if (bytes_equal(result->bucket, bytes_of(listed->bucket.data, listed->bucket.size)) &&
            bytes_equal(result->key, bytes_of(listed->key.data, listed->key.size)))
            return result;
    }
    return NULL;
}

static void count_key(struct layer_item *item)
{
    if (item->keys < ITEM_KEYS_MAX)
        item->keys++;
}

/* Copies the old entries of other keys. Returns false if one is malformed. */
static bool keep_others(struct results results, struct bytes old, struct new_item *fresh)
{
    for (struct shoal_bytes rest = shoal_view(old.data, old.size); rest.size > 0;) {
        const struct shoal_bytes from = rest;
        struct backup_entry entry;
        struct result *result;

        if (!backup_entry_next(&rest, &entry))
            return false;
        if ((result = result_for(results, &entry.listed))) {
            result->known_version = MAX(result->known_version, shoal_entry_version(&entry.listed));
            continue;
        }
        buffer_append(&fresh->entries, from.data, from.size - rest.size);
        fresh->item.damaged |= entry.damaged;
        if (!entry.damaged)
            count_key(&fresh->item);
    }
    return true;
}

/* The item gets a hash that no owner has, so the next backup reads its position again. */
static void add_results(struct results results, struct new_item *fresh)
{
    for (size_t i = 0; i < results.count; i++) {
        const struct result *result = results.at[i];
        const struct backup_entry names = {
            .listed = {.bucket = shoal_view(result->bucket.data, result->bucket.size),
                       .key = shoal_view(result->key.data, result->key.size)}};

        if (!result->found.exists && result->known_version == 0)
            continue; /* it was never written */
        backup_entry_pack_register(&names, result->found, result->known_version, &fresh->entries);
        count_key(&fresh->item);
    }
    fresh->item.hash = digest64(buffer_bytes(&fresh->entries));
    fresh->item.size = (uint32_t)fresh->entries.size;
}

/* --- one part --- */

struct applying {
    struct stack stack;
    const struct layer_item *ahead; /* the first old item that has not been passed */
    struct layer_writer writer;
    struct part counts; /* only `keys` and `damaged` */
    struct patched patched;
};

static bool replace_item(struct applying *applying, struct results results,
                         const struct layer_item *old, struct new_item *fresh)
{
    CLEANUP(buffer_fini) struct buffer entries = {0};

    for (struct bytes piece; old->size > 0 && (piece = stack_entries(&applying->stack)).size > 0;)
        buffer_append(&entries, piece.data, piece.size);
    if (applying->stack.failed)
        return false;
    if (!keep_others(results, buffer_bytes(&entries), fresh))
        return stack_fail(&applying->stack);
    add_results(results, fresh);
    if (bytes_equal(buffer_bytes(&entries), buffer_bytes(&fresh->entries)))
        return true;
    if (!layer_add(&applying->writer, &fresh->item))
        return false;
    stream_write(&applying->writer.data, buffer_bytes(&fresh->entries));
    applying->counts.keys = applying->counts.keys + fresh->item.keys - old->keys;
    applying->counts.damaged = applying->counts.damaged + fresh->item.damaged - old->damaged;
    applying->patched.keys += results.count;
    applying->patched.added_weight += item_weight(&fresh->item);
    applying->patched.hidden_weight += old->gone ? 0 : item_weight(old);
    return true;
}

static bool apply_position(struct applying *applying, struct results results)
{
    static const struct layer_item none = {.gone = true};
    struct new_item fresh = {.item.position = results.at[0]->position};
    bool has_old, good;

    while (applying->ahead && applying->ahead->position < fresh.item.position)
        applying->ahead = stack_next(&applying->stack);
    has_old = applying->ahead && applying->ahead->position == fresh.item.position;
    good = replace_item(applying, results, has_old ? applying->ahead : &none, &fresh);
    buffer_fini(&fresh.entries);
    return good;
}

static bool apply_all(struct applying *applying, struct results all)
{
    applying->stack.seeks = true;
    applying->ahead = stack_next(&applying->stack);
    for (size_t first = 0, end = 0; first < all.count; first = end) {
        while (end < all.count && all.at[end]->position == all.at[first]->position)
            end++;
        if (!apply_position(applying, (struct results){all.at + first, end - first}))
            return false;
    }
    return layer_finish(&applying->writer);
}

bool patch_apply(struct patch *patch, struct backup_dir *dir, unsigned number, struct part *part,
                 struct patched *ret_patched)
{
    CLEANUP(buffer_fini) struct buffer pointers = {0};
    const struct results chosen = choose(patch, number, &pointers);
    CLEANUP(mem_freep) struct applying *applying = mem_alloc(sizeof(*applying));
    bool good;

    *ret_patched = (struct patched){0};
    if (chosen.count == 0)
        return true;
    applying->writer.dir = dir;
    applying->counts = *part;
    good = stack_open(&applying->stack, dir,
                      (struct layer_span){number, part->layer_count, part->layers}, true) &&
           apply_all(applying, chosen);
    stack_close(&applying->stack);
    layer_writer_fini(&applying->writer);
    if (!good)
        return false;
    *ret_patched = applying->patched;
    ret_patched->layer = applying->writer.layer;
    part->keys = applying->counts.keys;
    part->damaged = applying->counts.damaged;
    part_replace(part, part->layer_count, 0, &ret_patched->layer);
    return true;
}

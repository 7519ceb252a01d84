/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/index/buckets.h"

#include "node/store/log/crc32c.h"
#include "node/store/private.h"

enum {
    PLAIN_TAGS = 1792, /* from 1 on; those of registers follow */
    REGISTER_TAGS = 255,
    SELECT_SLOTS = 32768, /* that one call visits, about */
};

static_assert(LOG_OBJECT_SIZE_MAX + LOG_HEADER_SIZE_MAX < INDEX_SIZE_MAX, "an entry has any size");

static unsigned tag_of(struct bytes bucket, bool registers)
{
    const uint32_t hash = crc32c(0, bucket);

    return registers ? 1 + PLAIN_TAGS + hash % REGISTER_TAGS : 1 + hash % PLAIN_TAGS;
}

unsigned store_key_tag(const struct store_key *key)
{
    struct bytes bucket, name;

    if (!is_register_bucket(key->bucket))
        return tag_of(key->bucket, false);
    return register_name_split(key->key, &bucket, &name) ? tag_of(bucket, true) : 0;
}

static_assert(1 + PLAIN_TAGS + REGISTER_TAGS <= 8 * sizeof(struct store_tags), "a bit for each");

void store_tags_add(struct store_tags *tags, struct bytes bucket)
{
    for (unsigned registers = 0; registers < 2; registers++)
        store_tags_set(tags, tag_of(bucket, registers));
}

struct search {
    const struct store_tags *tags;
    unsigned tag_min, tag_max;
    const struct sorted_known *known;
    uint64_t last;
    struct merkle_item *items;
    unsigned count, max;
    uint64_t visited;
    bool passed_last; /* in this slot: */
    uint32_t end_slot;
};

static bool is_searched(const struct search *search, unsigned tag)
{
    if (search->tags)
        return store_tags_have(search->tags, tag);
    return tag >= search->tag_min && tag <= search->tag_max;
}

static bool is_known(const struct sorted_known *known, const struct entry *entry)
{
    if (!known || entry->flags & ENTRY_UNREADABLE)
        return false;
    if (entry->sequence >= known->sequence)
        return true;
    if (entry->segment >= known->flawed_first && entry->segment <= known->flawed_last)
        return false;
    return entry->segment < known->segment ||
           (entry->segment == known->segment && entry->offset < known->offset);
}

/* A visit of the whole shard also clears the bits of entries that are gone or have got a tag. */
static void search_shard(struct search *search, struct index_shard *shard, uint32_t first_slot)
{
    uint16_t tags = 0;

    for (uint32_t slot = first_slot; slot < shard->slots; slot++) {
        const struct entry *entry = &shard->at[slot];
        const unsigned tag = entry_tag(entry);

        search->visited++;
        if (entry->sizes == 0)
            continue;
        if (entry->position > search->last || search->count == search->max) {
            search->passed_last = entry->position > search->last;
            search->end_slot = slot;
            return;
        }
        tags |= entry_tag_bits(entry);
        if ((tag == 0 || is_searched(search, tag)) && !(entry->flags & ENTRY_HINT) &&
            !is_known(search->known, entry))
            search->items[search->count++] = store_merkle_item(entry);
    }
    if (first_slot == 0)
        shard->tags = tags;
}

unsigned store_select(struct store *store, struct store_selection *selection,
                      struct merkle_item *ret_items, unsigned max)
{
    const unsigned shift = 64 - INDEX_SHARD_BITS;
    struct search search = {.tags = selection->tags,
                            .tag_min = selection->registers ? PLAIN_TAGS + 1 : 1,
                            .tag_max = PLAIN_TAGS + (selection->registers ? REGISTER_TAGS : 0),
                            .known = selection->known,
                            .last = selection->last,
                            .items = ret_items,
                            .max = max};
    struct index_cursor cursor = {.shard = (uint32_t)(selection->first >> shift)};
    uint16_t bits = 0;

    assert(!store->recovery && selection->first <= selection->last);
    if (selection->bucket.size > 0) {
        struct entry wanted = {0};

        search.tag_min = search.tag_max = tag_of(selection->bucket, selection->registers);
        entry_set_tag(&wanted, search.tag_min);
        bits = entry_tag_bits(&wanted);
    }
    if (selection->first << INDEX_SHARD_BITS != 0 && selection->first == selection->next.position)
        cursor = (struct index_cursor){selection->next.shard, selection->next.slot};
    else if (selection->first << INDEX_SHARD_BITS != 0)
        cursor = store_index_from(&store->index, selection->first);
    for (; cursor.shard <= search.last >> shift && search.count < max; cursor.shard++) {
        struct index_shard *shard = &store->index.shards[cursor.shard];

        if (search.visited >= SELECT_SLOTS) {
            selection->last = ((uint64_t)cursor.shard << shift) - 1;
            break;
        }
        if ((shard->tags & bits) == bits)
            search_shard(&search, shard, cursor.slot);
        cursor.slot = 0;
    }
    selection->next.position = search.passed_last ? search.last + 1 : 0;
    selection->next.shard = cursor.shard - 1;
    selection->next.slot = search.end_slot;
    selection->visited += search.visited;
    return search.count;
}

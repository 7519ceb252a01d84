/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/index/buckets.h"

#include "node/store/private.h"

enum { SELECT_SLOTS = 32768 }; /* One call of store_select visits about this many slots at most. */

static_assert(LOG_OBJECT_SIZE_MAX + LOG_HEADER_SIZE_MAX < INDEX_SIZE_MAX, "an entry has any size");

void store_tags_add(const struct store *store, struct store_tags *tags, struct bytes bucket)
{
    for (unsigned registers = 0; registers < 2; registers++) {
        const uint64_t id = store_bucket_id(bucket, registers);
        const unsigned own = tags_find_own(&store->tags, id);

        store_tags_set(tags, bucket_id_shared_tag(id));
        if (own)
            store_tags_set(tags, own);
    }
}

uint64_t store_bucket_records(const struct store *store, struct bytes bucket, bool registers)
{
    const uint64_t *counts = store->tags.counts;
    const uint64_t id = store_bucket_id(bucket, registers);
    const unsigned own = tags_find_own(&store->tags, id);

    return counts[0] + counts[bucket_id_shared_tag(id)] + (own ? counts[own] : 0);
}

struct search {
    const struct store_tag_table *table;
    const struct store_tags *tags;
    uint64_t bucket_id; /* 0: any */
    bool registers;
    const struct sorted_known *known;
    uint64_t last;
    struct merkle_item *items;
    unsigned count, max;
    uint64_t visited;
    /* The search has met an entry beyond `last`, in `end_slot`. */
    bool passed_last;
    uint32_t end_slot;
};

static bool is_searched(const struct search *search, unsigned tag)
{
    if (search->tags)
        return store_tags_have(search->tags, tag);
    if (search->bucket_id)
        return tags_may_be(search->table, tag, search->bucket_id);
    return search->registers ==
           (bucket_id_shared_tag(tags_bucket_id(search->table, tag)) >= STORE_FIRST_REGISTER_TAG);
}

static uint16_t bits_of_tag(unsigned tag)
{
    struct entry entry = {0};

    entry_set_tag(&entry, tag);
    return entry_tag_bits(&entry);
}

/* Computes the bits that a shard's filter must have for the bucket's own tag, and for its shared
 * tag. A tag that no entry has is replaced by the tag 0, which matches only a filter with all bits
 * set. */
static void choose_bits(const struct store_tag_table *table, uint64_t id,
                        uint16_t ret_bits[static 2])
{
    const unsigned shared = bucket_id_shared_tag(id);

    ret_bits[0] = bits_of_tag(tags_find_own(table, id));
    ret_bits[1] = bits_of_tag(table->counts[shared] > 0 ? shared : 0);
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

/* Searches one shard. If it visits the whole shard, it also rebuilds the shard's Bloom filter,
 * which clears the bits of entries that are gone or have a new tag. */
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
    struct search search = {.table = &store->tags,
                            .tags = selection->tags,
                            .registers = selection->registers,
                            .known = selection->known,
                            .last = selection->last,
                            .items = ret_items,
                            .max = max};
    struct index_cursor cursor = {.shard = (uint32_t)(selection->first >> shift)};
    uint16_t bits[2] = {0};

    assert(!store->recovery && selection->first <= selection->last);
    if (selection->bucket.size > 0) {
        search.bucket_id = store_bucket_id(selection->bucket, selection->registers);
        choose_bits(&store->tags, search.bucket_id, bits);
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
        if ((shard->tags & bits[0]) == bits[0] || (shard->tags & bits[1]) == bits[1])
            search_shard(&search, shard, cursor.slot);
        cursor.slot = 0;
    }
    selection->next.position = search.passed_last ? search.last + 1 : 0;
    selection->next.shard = cursor.shard - 1;
    selection->next.slot = search.end_slot;
    selection->visited += search.visited;
    return search.count;
}

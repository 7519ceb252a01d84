/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/private.h"
#include "proto/base/memory.h"
#include "proto/base/partition.h"

void store_merkle_reset(struct store_merkle *tree, unsigned partitions)
{
    assert(partitions > 0);
    mem_free(tree->leaves);
    tree->bits = MAX(partition_bits(partitions), MERKLE_STORED_BITS);
    tree->leaves = mem_alloc(sizeof(*tree->leaves) << tree->bits);
}

static bool is_item(const struct entry *entry)
{
    return entry->sizes != 0 && !(entry->flags & (ENTRY_ERASED | ENTRY_HINT));
}

/* A damaged record differs from every whole one, so the next comparison fetches a copy. */
static uint64_t hash_of(const struct entry *entry)
{
    return entry->flags & ENTRY_UNREADABLE ? merkle_hash(entry->position, bytes_of(NULL, 0))
                                           : entry->hash;
}

void store_merkle_count(struct store_merkle *tree, const struct entry *entry, bool added)
{
    const uint64_t sign = added ? 1 : -UINT64_C(1);

    if (is_item(entry)) {
        merkle_sum_add(
            &tree->leaves[entry->position >> (64 - tree->bits)],
            (struct merkle_sum){sign * hash_of(entry), sign, sign * entry_plain_size(entry)});
    }
}

struct merkle_item store_merkle_item(const struct entry *entry)
{
    return (struct merkle_item){entry->position, hash_of(entry), entry_plain_size(entry),
                                entry->fingerprint};
}

struct entry *store_merkle_next(const struct store *store, struct index_cursor *cursor,
                                uint64_t last)
{
    for (; cursor->shard <= last >> (64 - INDEX_SHARD_BITS); cursor->shard++, cursor->slot = 0) {
        const struct index_shard *shard = &store->index.shards[cursor->shard];

        while (cursor->slot < shard->slots) {
            struct entry *entry = &shard->at[cursor->slot++];

            if (entry->sizes != 0 && entry->position > last)
                return NULL;
            if (is_item(entry))
                return entry;
        }
    }
    return NULL;
}

static struct merkle_sum sum_items(const struct store *store, struct merkle_range range)
{
    struct index_cursor cursor = store_index_from(&store->index, range.first);
    struct merkle_sum sum = {0};

    for (const struct entry *entry;
         (entry = store_merkle_next(store, &cursor, merkle_last(range)));)
        merkle_sum_add(&sum, (struct merkle_sum){hash_of(entry), 1, entry_plain_size(entry)});
    return sum;
}

void store_merkle_recount(struct store *store, uint64_t position)
{
    const uint64_t leaf = position >> (64 - store->tree.bits);

    store->tree.leaves[leaf] =
        sum_items(store, merkle_part((struct merkle_range){0}, store->tree.bits, leaf));
}

static struct merkle_sum sum_range(const void *context, struct merkle_range range)
{
    const struct store *store = context;
    const unsigned shift = 64 - store->tree.bits;
    const uint64_t last = merkle_last(range);
    struct merkle_sum sum = {0};

    assert(range.bits <= 64);
    if (range.bits <= store->tree.bits) {
        for (uint64_t leaf = range.first >> shift; leaf <= last >> shift; leaf++)
            merkle_sum_add(&sum, store->tree.leaves[leaf]);
        return sum;
    }
    return sum_items(store, range);
}

static unsigned list_range(const void *context, struct merkle_range range,
                           struct merkle_item *ret_items, unsigned max)
{
    const struct store *store = context;
    struct index_cursor cursor = store_index_from(&store->index, range.first);
    unsigned count = 0;

    for (const struct entry *entry;
         count < max && (entry = store_merkle_next(store, &cursor, merkle_last(range)));)
        ret_items[count++] = store_merkle_item(entry);
    return count;
}

struct merkle_source store_merkle_source(const struct store *store)
{
    return (struct merkle_source){store, sum_range, list_range};
}

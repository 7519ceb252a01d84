/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/index/tag_usage.h"

#include "node/store/private.h"

enum { STEP_SLOTS = 32768 };

static void count_shard(const struct index_shard *shard, const bool *wanted, unsigned partitions,
                        struct tag_usage *usages)
{
    for (uint32_t slot = 0; slot < shard->slots; slot++) {
        const struct entry *entry = &shard->at[slot];
        struct tag_usage *usage = &usages[entry_tag(entry)];

        if (entry->sizes == 0 || entry->flags & (ENTRY_HINT | ENTRY_UNREADABLE) ||
            candidates_is_dead(entry) || !wanted[(entry->position >> 32) * partitions >> 32])
            continue;
        if (usage->keys < USAGE_SAMPLES) {
            usage->samples[usage->keys].position = entry->position;
            usage->samples[usage->keys].fingerprint = entry->fingerprint;
        }
        usage->keys++;
        usage->bytes += entry_plain_size(entry);
    }
}

bool store_count_tags(const struct store *store, unsigned *cursor, const bool *wanted,
                      unsigned partitions, struct tag_usage usages[static USAGE_TAGS])
{
    for (uint64_t visited = 0; *cursor < INDEX_SHARDS && visited < STEP_SLOTS; ++*cursor) {
        count_shard(&store->index.shards[*cursor], wanted, partitions, usages);
        visited += store->index.shards[*cursor].slots;
    }
    return *cursor < INDEX_SHARDS;
}

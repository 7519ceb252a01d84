/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/index/tally.h"

#include "node/store/private.h"

enum { STEP_SLOTS = 32768 };

static void tally_shard(const struct index_shard *shard, const bool *wanted, unsigned partitions,
                        struct tally *tallies)
{
    for (uint32_t slot = 0; slot < shard->slots; slot++) {
        const struct entry *entry = &shard->at[slot];
        struct tally *tally = &tallies[entry_tag(entry)];

        if (entry->size == 0 || entry->flags & (ENTRY_HINT | ENTRY_UNREADABLE) ||
            candidates_is_dead(entry) || !wanted[(entry->position >> 32) * partitions >> 32])
            continue;
        if (tally->keys < TALLY_SAMPLES) {
            tally->samples[tally->keys].position = entry->position;
            tally->samples[tally->keys].fingerprint = entry->fingerprint;
        }
        tally->keys++;
        tally->bytes += entry->size;
    }
}

bool store_tally(const struct store *store, unsigned *cursor, const bool *wanted,
                 unsigned partitions, struct tally tallies[static TALLY_TAGS])
{
    for (uint64_t visited = 0; *cursor < INDEX_SHARDS && visited < STEP_SLOTS; ++*cursor) {
        tally_shard(&store->index.shards[*cursor], wanted, partitions, tallies);
        visited += store->index.shards[*cursor].slots;
    }
    return *cursor < INDEX_SHARDS;
}

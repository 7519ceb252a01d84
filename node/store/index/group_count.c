/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/index/group_count.h"

#include "node/store/private.h"

enum { STEP_ENTRIES = 32768 };

bool store_count_groups(const struct store *store, struct group_count *count)
{
    struct index_cursor cursor = store_index_from(&store->index, count->position);
    const struct entry *entry;

    for (unsigned visited = 0; (entry = store_merkle_next(store, &cursor, count->last));
         visited++) {
        struct group_class *counted = &count->classes[entry->position % GROUP_CLASSES];

        if (visited == STEP_ENTRIES) {
            count->position = entry->position;
            return true;
        }
        if (!store_tags_have(&count->tags, entry_tag(entry)) || candidates_is_dead(entry) ||
            entry->flags & ENTRY_UNREADABLE)
            continue;
        if (!group_size_reaches(counted->size, count->large))
            counted->sample = store_merkle_item(entry);
        counted->size.keys++;
        counted->size.bytes += entry_plain_size(entry);
    }
    return false;
}

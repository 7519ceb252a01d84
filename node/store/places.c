/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/places.h"

#include "node/store/private.h"

/* Compaction waits so long at most, and until this part of the free space is used up. A nearly full
 * disk needs its room back sooner, but a live backup still gets a moment to fetch. */
enum { PATIENCE_MS = 30000, CRAMPED_PATIENCE_MS = 1000, PATIENCE_SPACE_PART = 4 };

bool store_keep_place(struct store *store, const struct store_key *key,
                      struct store_place *ret_place)
{
    const struct entry *entry = store_state_find(store, key);

    *ret_place = (struct store_place){.position = key->position};
    if (!entry)
        return store_lacks(store, key);
    if (entry->flags & (ENTRY_UNREADABLE | ENTRY_UNCONFIRMED))
        return false;
    ret_place->segment = entry->segment;
    ret_place->offset = entry->offset;
    ret_place->sizes = entry->sizes;
    store_segments_find(&store->segments, entry->segment)->kept_places++;
    return true;
}

void store_release_place(struct store *store, const struct store_place *place)
{
    struct segment *segment =
        place->sizes > 0 ? store_segments_find(&store->segments, place->segment) : NULL;

    if (!segment)
        return;
    assert(segment->kept_places > 0);
    segment->kept_places--;
}

uint32_t store_place_size(const struct store_place *place)
{
    return entry_plain_size(&(struct entry){.sizes = place->sizes & INDEX_SIZE_MAX});
}

uint64_t store_place_losses(const struct store *store)
{
    return store->compaction.place_losses;
}

bool store_place_is_lost(const struct store *store, const struct store_place *place)
{
    return place->sizes > 0 && !store_segments_find(&store->segments, place->segment);
}

bool store_may_have_register(const struct store *store, const struct store_key *key)
{
    const struct entry *entry = store_state_find(store, key);

    return entry && (entry_tag(entry) == 0 ||
                     bucket_id_shared_tag(tags_bucket_id(&store->tags, entry_tag(entry))) >=
                         STORE_FIRST_REGISTER_TAG);
}

/* The victims have no live records left, so their kept places only become fewer. */
bool store_places_delay_compaction(const struct store *store)
{
    const struct store_compaction *compaction = &store->compaction;
    bool has_places = false;

    assert(compaction->state == COMPACTION_COPIED);
    for (unsigned i = 0; i < compaction->victims.count; i++)
        has_places |=
            store_segments_find(&store->segments, compaction->victims.at[i])->kept_places > 0;
    return has_places &&
           store->now_ms < compaction->copied_ms +
                               (store_may_copy(store) ? PATIENCE_MS : CRAMPED_PATIENCE_MS) &&
           store->free_bytes >=
               compaction->copied_free_bytes - compaction->copied_free_bytes / PATIENCE_SPACE_PART;
}

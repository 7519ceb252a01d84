/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the records that still have the bytes of expired values, so that they can be written again
 * without them. Those copies need room before compaction gives any back. So a pass over the ring
 * takes only the records of a few segments, oldest first, and leaves these segments dead. */
#include "node/store/private.h"
#include "node/store/upkeep/space.h"

enum {
    /* After a pass, the search rests one millisecond for every ENTRIES_PER_MS entries that it
     * visited. */
    ENTRIES_PER_MS = 32,
    REST_MS_MIN = 250,
    REST_MS_MAX = 20000,
};

/* Returns the end of the run of segments from `first` on whose copies fit into half of the free
 * space. The run has at least one segment. */
static uint64_t last_segment_that_fits(const struct store *store, uint64_t first)
{
    const uint64_t room = store_space_share(store) / 2;
    uint64_t live = 0;

    for (unsigned i = 0; i < store->segments.count; i++) {
        const struct segment *segment = &store->segments.at[i];

        if (segment->id < first)
            continue;
        if (live > 0 && live + segment->live > room)
            return segment->id - 1;
        live += segment->live;
    }
    return UINT64_MAX;
}

static bool begin_pass(struct store *store)
{
    struct candidates_expired *search = &store->candidates.expired;

    assert(!search->running);
    if (search->count == 0 || store->now_ms < search->rests_until_ms)
        return false;
    /* In the reserve, the room that the last pass has made must come back first. */
    if (store_space_limit(store) == SPACE_LIMIT_RESERVE &&
        store->compaction.state != COMPACTION_IDLE)
        return false;
    *search = (struct candidates_expired){
        .count = search->count,
        .running = true,
        .first_segment = search->later_segment,
        .last_segment = last_segment_that_fits(store, search->later_segment),
    };
    return true;
}

static void move_behind(struct store *store, uint64_t position)
{
    struct candidates_expired *search = &store->candidates.expired;

    assert(position >= search->next);
    search->next = position + 1;
    search->running = position != UINT64_MAX;
    if (!search->running && search->later_segment == 0) {
        search->rests_until_ms =
            store->now_ms + MIN(REST_MS_MIN + search->visited / ENTRIES_PER_MS, REST_MS_MAX);
    }
}

static bool belongs_to_pass(struct candidates_expired *search, const struct entry *entry,
                            struct purge_cut cut)
{
    if (entry->sequence >= cut.sequence || entry->due_s > cut.wall_ms / 1000)
        return false;
    if (entry->segment <= search->last_segment)
        return entry->segment >= search->first_segment;
    if (search->later_segment == 0 || entry->segment < search->later_segment)
        search->later_segment = entry->segment;
    return false;
}

/* Returns the next entry up to position `last` that this pass should take, or NULL. Sets `*any` if
 * it meets any entry with an expired value, even one for another pass. */
static const struct entry *next_up_to(struct store *store, uint64_t last, struct purge_cut cut,
                                      bool *any)
{
    struct candidates_expired *search = &store->candidates.expired;
    struct index_cursor cursor = store_index_from(&store->index, search->next);

    for (const struct entry *entry;
         (entry = store_index_next(&store->index, &cursor)) && entry->position <= last;) {
        search->visited++;
        *any |= candidates_has_expired(entry);
        if (candidates_has_expired(entry) && belongs_to_pass(search, entry, cut))
            return entry;
    }
    return NULL;
}

/* Searches the rest of one range of the ring, and corrects its summary. */
static const struct entry *next_in_range(struct store *store, struct purge_cut cut)
{
    struct candidates_expired *search = &store->candidates.expired;
    const uint64_t number = search->next >> (64 - store->candidates.bits);
    const struct merkle_range range =
        merkle_part((struct merkle_range){0}, store->candidates.bits, number);
    bool *promised = &store->candidates.ranges[number].expired;
    const struct entry *entry = NULL;

    assert(range.bits < 64);
    search->visited++;
    if (*promised) {
        *promised = search->next > range.first;
        entry = next_up_to(store, merkle_last(range), cut, promised);
    }
    move_behind(store, entry ? entry->position : merkle_last(range));
    return entry;
}

bool store_next_expired(struct store *store, struct purge_cut cut, unsigned *work,
                        struct store_record *ret_record)
{
    struct candidates_expired *search = &store->candidates.expired;
    const struct entry *entry = NULL;

    assert(!store->recovery);
    if (!store_has_room_to_reclaim(store, 0) || (!search->running && !begin_pass(store)))
        return false;
    while (!entry && search->running && *work > 0) {
        const uint64_t visited = search->visited;

        entry = next_in_range(store, cut);
        *work -= (unsigned)MIN((uint64_t)*work, search->visited - visited);
    }
    if (!entry)
        return false;
    *ret_record = (struct store_record){
        .key = {.space = entry->flags & ENTRY_HINT ? STORE_HINT : STORE_OWN,
                .position = entry->position,
                .fingerprint = entry->fingerprint,
                .nameless = true},
        .object = {.size = entry_plain_size(entry)},
    };
    return true;
}

bool store_find_partly_expiring(const struct store *store, uint64_t *position, unsigned work,
                                unsigned count_max, struct buffer *keys)
{
    struct index_cursor cursor = store_index_from(&store->index, *position);
    unsigned visited = 0, count = 0;

    for (const struct entry *entry; (entry = store_index_next(&store->index, &cursor));) {
        const struct store_key key = {.space = STORE_OWN,
                                      .position = entry->position,
                                      .fingerprint = entry->fingerprint,
                                      .nameless = true};
        /* It must not stop between two entries of one position. */
        const bool stops = (visited++ >= work || count >= count_max) && key.position != *position;

        *position = key.position;
        if (stops)
            return false;
        if (entry->due_s != UINT32_MAX && (entry->flags & ~ENTRY_DUE) == 0) {
            buffer_append(keys, &key, sizeof(key));
            count++;
        }
    }
    return true;
}

void store_note_unexpired(struct store *store, const struct store_record *record)
{
    struct entry *entry = store_state_find(store, &record->key);

    assert(entry);
    store_candidates_review(store, entry, record->object);
}

void store_note_ended(struct store *store, const struct store_record *record)
{
    struct entry *entry = store_state_find(store, &record->key);

    store_note_unexpired(store, record);
    store_candidates_count(store, entry, false);
    if (entry->flags & ENTRY_ENDS)
        entry->flags = (entry->flags & (uint8_t)~ENTRY_SURPLUS) | ENTRY_DELETED;
    store_candidates_count(store, entry, true);
}

bool store_has_room_to_reclaim(const struct store *store, uint64_t size)
{
    const uint64_t for_compaction = store->writer.segment_bytes / 64;

    if (store_space_limit(store) != SPACE_LIMIT_RESERVE)
        return true;
    /* With a long key, the copy is hardly smaller than the record. So reclaiming must not outrun
     * the compaction that frees the old records. */
    return store_may_rewrite(store) &&
           store_space_share(store) >=
               size + store_writer_unsynced(&store->writer) + for_compaction;
}

/* A key that has expired as a whole counts as deleted, but keeps its items until its purge. The
 * index cannot tell it from the tombstone of an `lww` key. Other tombstones have no time. */
static bool may_hold_expired(const struct entry *entry, uint64_t wall_ms)
{
    return entry->due_s > 0 && entry->due_s <= (wall_ms + CANDIDATES_TOGETHER_MS + 999) / 1000 &&
           (entry->flags & (ENTRY_EXPIRING_REGISTER | ENTRY_ENDS)) != ENTRY_DEAD_REGISTER;
}

bool store_skip_unexpired(const struct store *store, uint64_t *position, uint64_t wall_ms,
                          unsigned work)
{
    struct index_cursor cursor = store_index_from(&store->index, *position);

    for (const struct entry *entry; (entry = store_index_next(&store->index, &cursor));) {
        *position = entry->position;
        if (work-- == 0 || may_hold_expired(entry, wall_ms))
            return false;
    }
    return true;
}

bool store_has_stored_expired(const struct store *store, uint64_t wall_ms)
{
    return store->candidates.added_due_s <= wall_ms / 1000;
}

void store_watch_expired(struct store *store)
{
    store->candidates.added_due_s = UINT32_MAX;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/private.h"
#include "proto/base/memory.h"

enum {
    BITS_MIN = 4,
    RANGE_ENTRIES_MAX = 64, /* on average */
    RANGE_ENTRIES_MIN = 16,
    /* A record is rewritten to strip it only if that saves at least 1/STRIP_GAIN of its object. */
    STRIP_GAIN = 64,
    /* A larger object counts as this large, so that a full version vector is always stripped. */
    STRIP_SIZE_MAX = 2 << 20,
    TICK_ENTRIES = 32768, /* the entries that one call of store_expire visits */
    /* After a pass, the search rests one millisecond for every ENTRIES_PER_MS entries that it
     * visited. */
    ENTRIES_PER_MS = 32,
    REST_MS_MAX = 20000,
};

constexpr uint32_t NEVER = UINT32_MAX;

void store_candidates_fini(struct store_candidates *candidates)
{
    mem_free(candidates->ranges);
    mem_free(candidates->shards);
}

void store_candidates_reset(struct store_candidates *candidates)
{
    store_candidates_fini(candidates);
    *candidates = (struct store_candidates){.bits = BITS_MIN, .due_s = NEVER};
    candidates->ranges = mem_alloc(sizeof(*candidates->ranges) << BITS_MIN);
    for (unsigned i = 0; i < 1U << BITS_MIN; i++)
        candidates->ranges[i].due_s = NEVER;
}

/* --- Entries --- */

/* Sets the purge flags and `due_s` of a register's entry. A register that may never be purged gets
 * no flags, even if it has no value. If its value expires, only that value is stripped, like an
 * expired sibling of a plain key. The same happens if its request ids must be kept long after the
 * expiry. */
static void describe_register(struct entry *entry, struct bytes object)
{
    const uint64_t never_ms = (NEVER - 1) * UINT64_C(1000);
    struct object_outlook outlook;

    if (!register_outlook(object, &outlook))
        return;
    if (outlook.end_ms < never_ms &&
        (outlook.deleted || outlook.end_ms - outlook.expiry_ms <= CANDIDATES_TOGETHER_MS)) {
        entry->flags |= outlook.deleted ? ENTRY_DEAD_REGISTER : ENTRY_EXPIRING_REGISTER;
        entry->due_s = (uint32_t)((outlook.end_ms + 999) / 1000);
    } else if (outlook.expiry_ms < never_ms) {
        entry->due_s = (uint32_t)((outlook.expiry_ms + 999) / 1000);
    }
}

void store_candidates_describe(struct entry *entry, struct bytes object)
{
    const bool hint = entry->flags & ENTRY_HINT;
    struct object_outlook outlook;
    uint64_t due_ms;

    entry->flags &= ENTRY_HINT | ENTRY_UNCONFIRMED | ENTRY_UNREADABLE;
    entry->due_s = NEVER;
    if (hint) /* A hint is never purged, but its values expire. */
        entry->flags |= ENTRY_ENDS;
    if (entry->flags & ENTRY_UNREADABLE)
        return;
    if (!object_outlook(object, &outlook)) {
        describe_register(entry, object);
        return;
    }
    if (hint && outlook.deleted)
        return;
    if (outlook.deleted)
        entry->flags |= ENTRY_DELETED;
    else if (!hint && (outlook.surplus * STRIP_GAIN >= MIN(object.size, STRIP_SIZE_MAX) ||
                       outlook.drops_counter))
        entry->flags |= ENTRY_SURPLUS;
    due_ms = MIN(outlook.expiry_ms, outlook.end_ms);
    if (outlook.end_ms - due_ms <= CANDIDATES_SIBLINGS_MS) {
        entry->flags |= ENTRY_ENDS;
        due_ms = outlook.end_ms;
    }
    if (due_ms < NEVER * UINT64_C(1000))
        entry->due_s = (uint32_t)((due_ms + 999) / 1000);
}

/* Returns whether the entry may still have a live value, which then lasts until `due_s`. */
static bool awaits_expiry(const struct entry *entry)
{
    return !(entry->flags & ENTRY_DUE) && (entry->flags & ENTRY_EXPIRING_REGISTER) != ENTRY_DELETED;
}

/* Returns the kind of purge that the entry waits for, or PURGE_KINDS if it waits for none. */
static enum purge_kind kind_of(const struct entry *entry)
{
    if (entry->flags & ENTRY_UNCONFIRMED)
        return PURGE_UNCONFIRMED;
    if (!(entry->flags & (ENTRY_DELETED | ENTRY_SURPLUS | ENTRY_DUE)) ||
        (entry->flags & (ENTRY_UNREADABLE | ENTRY_HINT)))
        return PURGE_KINDS;
    if (candidates_is_register(entry))
        return awaits_expiry(entry) ? PURGE_KINDS : PURGE_ERASE;
    if ((entry->flags & ENTRY_ENDS) && (entry->flags & (ENTRY_DELETED | ENTRY_DUE)))
        return PURGE_ERASE;
    return PURGE_STRIP;
}

void store_note_in_transit(struct store *store, uint64_t position)
{
    if (!store->candidates.shards)
        store->candidates.shards = mem_alloc(PURGE_SHARDS * sizeof(struct candidates_shard));
    store->candidates.shards[purge_shard(position)].held_sequence = store->writer.next_sequence;
}

static void resize_ranges(struct store_candidates *candidates, unsigned bits)
{
    const unsigned finer = MAX(bits, candidates->bits);
    struct candidates_range *ranges = mem_alloc(sizeof(*ranges) << bits);

    assert(bits >= BITS_MIN);
    for (uint64_t i = 0; i >> bits == 0; i++)
        ranges[i].due_s = NEVER;
    for (uint64_t i = 0; i >> finer == 0; i++) {
        const struct candidates_range *from = &candidates->ranges[i >> (finer - candidates->bits)];
        struct candidates_range *to = &ranges[i >> (finer - bits)];

        to->due_s = MIN(to->due_s, from->due_s);
        to->expired |= from->expired;
        for (unsigned kind = 0; kind < PURGE_KINDS; kind++)
            to->waiting[kind] |= from->waiting[kind];
    }
    mem_free(candidates->ranges);
    candidates->ranges = ranges;
    candidates->bits = bits;
    candidates->left = candidates->left ? UINT64_C(1) << bits : 0;
}

static void fit_ranges(struct store_candidates *candidates, uint64_t entries)
{
    while (entries >> candidates->bits >= RANGE_ENTRIES_MAX)
        resize_ranges(candidates, candidates->bits + 1);
    while (entries >> candidates->bits < RANGE_ENTRIES_MIN && candidates->bits > BITS_MIN)
        resize_ranges(candidates, candidates->bits - 1);
}

void store_candidates_count(struct store *store, const struct entry *entry, bool added)
{
    struct store_candidates *candidates = &store->candidates;
    struct candidates_range *range =
        &candidates->ranges[entry->position >> (64 - candidates->bits)];
    const uint64_t one = added ? 1 : -UINT64_C(1);
    const enum purge_kind kind = kind_of(entry);

    if (entry->flags & ENTRY_HINT) {
        store_note_in_transit(store, entry->position);
        assert(added || candidates->shards[purge_shard(entry->position)].hints > 0);
        candidates->shards[purge_shard(entry->position)].hints += one;
    }
    if (kind != PURGE_KINDS) {
        assert(added || candidates->waiting[kind] > 0);
        candidates->waiting[kind] += one;
        candidates->dead_bytes += kind == PURGE_ERASE ? one * entry_disk_size(entry) : 0;
        range->waiting[kind] |= added;
    }
    if (candidates_has_expired(entry)) {
        assert(added || candidates->expired.count > 0);
        candidates->expired.count += one;
        range->expired |= added;
    }
    if (added && entry->due_s != NEVER && awaits_expiry(entry)) {
        range->due_s = MIN(range->due_s, entry->due_s);
        candidates->added_due_s = MIN(candidates->added_due_s, entry->due_s);
        candidates->due_s = MIN(candidates->due_s, entry->due_s);
    }
}

void store_candidates_review(struct store *store, struct entry *entry, struct bytes object)
{
    store_candidates_count(store, entry, false);
    store_candidates_describe(entry, object);
    store_candidates_count(store, entry, true);
}

/* --- Time --- */

static struct merkle_range candidates_range_of(const struct store_candidates *candidates,
                                               uint64_t number)
{
    return merkle_part((struct merkle_range){0}, candidates->bits, number);
}

static void judge_range(struct store *store, uint64_t number)
{
    struct store_candidates *candidates = &store->candidates;
    const struct merkle_range range = candidates_range_of(candidates, number);
    struct index_cursor cursor = store_index_from(&store->index, range.first);
    uint32_t due_s = NEVER;

    assert(candidates->ranges[number].due_s <= candidates->wall_s);
    for (struct entry *entry; (entry = store_index_next(&store->index, &cursor)) &&
                              entry->position <= merkle_last(range);) {
        const bool due = entry->due_s <= candidates->wall_s;

        candidates->visited++;
        due_s = MIN(due_s, due ? NEVER : entry->due_s);
        if (notices_are_used(&store->notices))
            due_s = MIN(due_s, notices_give_if_due(store, entry, candidates->wall_s));
        if (due == ((entry->flags & ENTRY_DUE) != 0))
            continue;
        store_candidates_count(store, entry, false);
        entry->flags ^= ENTRY_DUE;
        store_candidates_count(store, entry, true);
    }
    candidates->ranges[number].due_s = due_s;
}

/* Makes the next pass check all ranges. That is needed when the clock was set back, because values
 * that had expired are live again. */
static void recheck_all_ranges(struct store_candidates *candidates)
{
    for (uint64_t i = 0; i >> candidates->bits == 0; i++)
        candidates->ranges[i].due_s = 0;
    candidates->due_s = 0;
}

void store_candidates_judge_at(struct store_candidates *candidates, uint64_t position,
                               uint32_t due_s)
{
    struct candidates_range *range = &candidates->ranges[position >> (64 - candidates->bits)];

    range->due_s = MIN(range->due_s, due_s);
    candidates->due_s = MIN(candidates->due_s, due_s);
}

void store_candidates_recheck_expired(struct store_candidates *candidates)
{
    for (uint64_t i = 0; i >> candidates->bits == 0; i++) {
        if (candidates->ranges[i].expired || candidates->ranges[i].waiting[PURGE_ERASE])
            candidates->ranges[i].due_s = candidates->due_s = 0;
    }
}

void store_expire(struct store *store, uint64_t wall_ms)
{
    struct store_candidates *candidates = &store->candidates;
    const uint32_t wall_s = (uint32_t)MIN(wall_ms / 1000, (uint64_t)NEVER - 1);

    assert(!store->recovery);
    fit_ranges(candidates, store->index.count);
    if (wall_s < candidates->wall_s)
        recheck_all_ranges(candidates);
    candidates->wall_s = wall_s;
    if (candidates->left == 0) {
        if (wall_s < candidates->due_s || store->now_ms < candidates->rests_until_ms)
            return;
        candidates->left = UINT64_C(1) << candidates->bits;
        candidates->due_s = NEVER;
        candidates->visited = 0;
    }
    for (uint64_t stop = candidates->visited + TICK_ENTRIES;
         candidates->left > 0 && candidates->visited < stop;) {
        if (candidates->ranges[--candidates->left].due_s <= wall_s)
            judge_range(store, candidates->left);
        candidates->due_s = MIN(candidates->due_s, candidates->ranges[candidates->left].due_s);
    }
    candidates->rests_until_ms =
        store->now_ms + MIN(candidates->visited / ENTRIES_PER_MS, REST_MS_MAX);
}

/* --- The source --- */

static uint64_t mark(void *context)
{
    assert(!((struct store *)context)->recovery);
    return ++((struct store *)context)->writer.next_sequence;
}

static uint64_t count_waiting(void *context, enum purge_kind kind)
{
    assert(kind < PURGE_KINDS);
    return ((struct store *)context)->candidates.waiting[kind];
}

static bool is_ripe(const struct entry *entry, const struct purge_search *search)
{
    const uint64_t wall_ms =
        search->cut.wall_ms -
        (candidates_is_register(entry) ? MIN(search->cut.wall_ms, search->linger_ms) : 0);

    assert(entry->position <= search->last);
    if (search->kind == PURGE_UNCONFIRMED)
        return true;
    return entry->sequence < search->cut.sequence &&
           ((entry->due_s != NEVER && entry->due_s <= wall_ms / 1000) ||
            (search->kind == PURGE_STRIP && (entry->flags & ENTRY_SURPLUS)));
}

void store_keep_deletes(struct store *store, struct kept_bucket *kept)
{
    mem_free(store->kept);
    store->kept = kept;
}

static bool is_kept(const struct store *store, const struct entry *entry, struct purge_cut cut)
{
    if (kind_of(entry) != PURGE_ERASE)
        return false;
    for (const struct kept_bucket *kept = store->kept; kept && kept->id; kept++) {
        if (tags_may_be(&store->tags, entry_tag(entry), kept->id) &&
            notices_sequence(store, entry) >= kept->from)
            return true;
    }
    return notices_delay_purge(store, entry, (uint32_t)(cut.wall_ms / 1000));
}

/* Searches the rest of one range. */
static unsigned find_in_range(struct store *store, struct purge_search *search,
                              struct merkle_item *ret_items, unsigned max)
{
    const uint64_t number = search->next >> (64 - store->candidates.bits);
    const struct merkle_range range = candidates_range_of(&store->candidates, number);
    const uint64_t last = MIN(merkle_last(range), search->last);
    bool *promised = &store->candidates.ranges[number].waiting[search->kind];
    unsigned count = 0;

    assert(max > 0);
    if (*promised) {
        struct index_cursor cursor = store_index_from(&store->index, search->next);

        *promised = search->next > range.first || last < merkle_last(range);
        for (const struct entry *entry; (entry = store_merkle_next(store, &cursor, last));) {
            search->work -= search->work > 0;
            if (kind_of(entry) != search->kind)
                continue;
            *promised = true;
            search->next = entry->position;
            if (count == max)
                return count;
            if (is_ripe(entry, search) && !is_kept(store, entry, search->cut))
                ret_items[count++] = store_merkle_item(entry);
        }
    }
    search->done = last == search->last;
    search->next = last + 1;
    return count;
}

static unsigned find_ripe(void *context, struct purge_search *search, struct merkle_item *ret_items,
                          unsigned max)
{
    unsigned count = 0;

    assert(search->next <= search->last);
    while (!search->done && search->work > 0 && count < max)
        count += find_in_range(context, search, ret_items + count, max - count);
    return count;
}

static enum purge_match match(void *context, struct merkle_item *item, uint64_t sequence)
{
    const struct store *store = context;
    struct index_cursor cursor = store_index_from(&store->index, item->position);
    enum purge_match found = PURGE_ABSENT;

    for (const struct entry *entry; (entry = store_merkle_next(store, &cursor, item->position));) {
        if (store_merkle_item(entry).hash == item->hash && entry->sequence < sequence) {
            *item = store_merkle_item(entry);
            return entry->flags & ENTRY_UNCONFIRMED ? PURGE_SAME_UNCONFIRMED : PURGE_SAME;
        }
        found = PURGE_DIFFERENT;
    }
    return found;
}

static void held(void *context, uint64_t sequence, struct buffer *list)
{
    const struct candidates_shard *shards = ((struct store *)context)->candidates.shards;

    for (unsigned i = 0; shards && i < PURGE_SHARDS; i++)
        if (shards[i].hints > 0 || shards[i].held_sequence >= sequence)
            buffer_append_u16(list, (uint16_t)i);
}

struct purge_source store_purge_source(struct store *store)
{
    return (struct purge_source){
        store, mark, count_waiting, find_ripe, match, held, store_merkle_source(store)};
}

bool candidates_is_dead(const struct entry *entry)
{
    return kind_of(entry) == PURGE_ERASE || kind_of(entry) == PURGE_UNCONFIRMED;
}

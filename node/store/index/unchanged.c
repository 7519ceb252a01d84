/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/private.h"
#include "proto/base/memory.h"

#include <stdlib.h>

enum {
    AGES_FREE = 4096,   /* so many are allowed even if memory is short */
    AGES_MAX = 1 << 21, /* a pass over more would hold the loop up */
    MEMORY_PART = 16,   /* they take at most this part of the memory for keys */
};

/* --- memory --- */

uint64_t unchanged_memory(const struct store_unchanged *unchanged)
{
    return unchanged->capacity * sizeof(struct state_age);
}

void unchanged_fini(struct store_unchanged *unchanged)
{
    mem_free(unchanged->ages);
    *unchanged = (struct store_unchanged){};
}

/* Ages only save repeats, so keys and notices come first. */
static size_t capacity_allowed(const struct store *store)
{
    const uint64_t bytes =
        MIN(store->notices.key_bytes_max / MEMORY_PART, notices_memory_left(store));

    return MAX(AGES_FREE, MIN(AGES_MAX, bytes / sizeof(struct state_age)));
}

/* Drops the ages of replaced records, and then the oldest, until a quarter of the block is free. */
static void resize(struct store_unchanged *all, size_t capacity)
{
    size_t live = 0;

    for (size_t i = 0; i < all->count; i++)
        if (!all->ages[i].replaced)
            all->ages[live++] = all->ages[i];
    all->count = MIN(live, capacity / 4 * 3);
    if (all->count < live)
        memmove(all->ages, all->ages + live - all->count, all->count * sizeof(*all->ages));
    all->ages = mem_resize(all->ages, capacity, sizeof(*all->ages));
    all->capacity = capacity;
}

/* It gives up a quarter more than it must, so that growing keys do not cause a pass at each tick.
 */
void unchanged_give_way(struct store *store)
{
    struct store_unchanged *all = &store->unchanged;
    const size_t allowed = capacity_allowed(store);

    if (all->capacity > allowed)
        resize(all, MAX(AGES_FREE, allowed / 4 * 3));
}

static void make_room(struct store *store)
{
    struct store_unchanged *all = &store->unchanged;
    size_t live = 0;

    for (size_t i = 0; i < all->count; i++)
        live += !all->ages[i].replaced;
    resize(all, MIN(MAX(AGES_FREE, 2 * live), capacity_allowed(store)));
}

/* --- ages --- */

static int by_sequence(const void *sought, const void *age)
{
    const uint64_t a = *(const uint64_t *)sought, b = ((const struct state_age *)age)->sequence;

    return (a > b) - (a < b);
}

static struct state_age *age_of_record(const struct store *store, const struct entry *entry)
{
    const struct store_unchanged *all = &store->unchanged;
    const uint64_t sequence = entry->sequence;

    if (all->count == 0 || !notices_are_for(store, entry))
        return NULL;
    return bsearch(&sequence, all->ages, all->count, sizeof(*all->ages), by_sequence);
}

/* An expiry is a change, so a notice overrules the age. Damage must be reported too. */
static const struct state_age *age_of(const struct store *store, const struct entry *entry)
{
    if (entry->flags & ENTRY_UNREADABLE || notices_sequence(store, entry) != entry->sequence)
        return NULL;
    return age_of_record(store, entry);
}

void unchanged_replace(struct store *store, const struct entry *former, const struct entry *set)
{
    struct state_age *age;

    if (!former) {
        store->unchanged.inherited =
            (struct state_age){.sequence = set->sequence, .state = STATE_UNWRITTEN};
        return;
    }
    /* Compaction moves a record without changing its sequence number, and the age stays. */
    if ((set && set->sequence == former->sequence) || !(age = age_of_record(store, former)))
        return;
    if (set && age_of(store, former)) {
        store->unchanged.inherited = *age;
        store->unchanged.inherited.sequence = set->sequence;
    }
    age->replaced = true;
}

bool store_has_followers(const struct store *store)
{
    return notices_are_used(&store->notices);
}

void store_note_state(struct store *store, const struct store_key *key, uint64_t state,
                      bool pending)
{
    const struct entry *entry = store_state_find(store, key);
    struct store_unchanged *all = &store->unchanged;
    const struct state_age before = all->inherited;

    if (!entry || !notices_are_for(store, entry))
        return;
    const bool is_same = before.sequence == entry->sequence && before.state == state;

    assert(all->count == 0 || all->ages[all->count - 1].sequence < entry->sequence);
    if (all->count == all->capacity)
        make_room(store);
    all->ages[all->count++] = (struct state_age){.sequence = entry->sequence,
                                                 .state = state,
                                                 .first = is_same ? before.first : entry->sequence,
                                                 .pending = pending};
}

static bool begins_before(const struct state_age *age, uint64_t sequence)
{
    return age->first == 0 || age->first < sequence;
}

bool store_had_state(const struct store *store, const struct store_key *key, uint64_t state,
                     uint64_t sequence)
{
    const struct entry *entry = store_state_find(store, key);
    const struct state_age *age = entry ? age_of(store, entry) : NULL;

    return age && age->state == state && begins_before(age, sequence);
}

/* A pending change may have committed, so it is found under the record's own number too. */
bool unchanged_find(const struct store *store, const struct entry *entry, uint64_t since,
                    uint64_t *ret_sequence)
{
    const struct state_age *age;

    *ret_sequence = notices_sequence(store, entry);
    if (*ret_sequence < since)
        return false;
    age = age_of(store, entry);
    if (!age)
        return true;
    if (begins_before(age, since))
        return age->pending;
    *ret_sequence = age->first;
    return true;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/index.h"

#include "proto/memory.h"

enum {
    CAPACITY_MIN = 8,
    OVERFLOW_SLOTS = 8, /* behind the last home, at first; grown by a quarter when they fill */
    TABLE_FROM = 16 * INDEX_SHARDS, /* entries */
    EXPECTED_SLOTS = 7,             /* most entries lie fewer slots behind their homes */
    TABLE_OVERFLOW_MAX = 32,
    SPARSE_MS = 15000,    /* new keys may fill the gaps of removed ones in this time */
    SHRINK_SLOTS = 65536, /* moved in one call */
    FULL_PERCENT = 88,    /* of a table: 44 bytes an entry are 50 to 57 */
};

static struct index_shard *shard_of(const struct store_index *index, uint64_t position)
{
    return (struct index_shard *)&index->shards[position >> (64 - INDEX_SHARD_BITS)];
}

/* Monotone in the position: entries in the order of their homes are in the order of the ring. */
static uint32_t home_of(const struct index_shard *shard, uint64_t position)
{
    uint64_t rest = (position << INDEX_SHARD_BITS) >> 32;

    return (uint32_t)((rest * shard->capacity) >> 32);
}

uint32_t store_index_fingerprint(uint64_t store_id, struct bytes bucket, struct bytes key)
{
    uint8_t secret[HASH_KEY_SIZE] = "fingerpr";

    memcpy(secret + 8, &store_id, sizeof(store_id));
    return (uint32_t)ring_position(secret, bucket, key);
}

static struct index_table table_new(uint32_t places, uint32_t slots)
{
    struct index_table table = {.slots = slots, .places = places};

    assert(places > 0 && places <= INDEX_SHARDS);
    table.at = mem_pages((size_t)places * slots * sizeof(struct entry));
    return table;
}

/* Gives back what lies before `end`; NULL: all of it. */
static void table_free(struct index_table *table, const struct entry *end)
{
    size_t to = (size_t)table->places * table->slots * sizeof(struct entry);

    if (end)
        to = (size_t)(end - table->at) * sizeof(*end) & ~(size_t)(MEM_PAGES_ALIGNMENT - 1);
    if (to > table->freed)
        mem_pages_free((uint8_t *)table->at + table->freed, to - table->freed);
    table->freed = to;
    if (!end)
        *table = (struct index_table){0};
}

static void array_free(struct store_index *index, const struct index_shard *shard)
{
    assert(index->slots >= shard->slots);
    index->slots -= shard->slots;
    if (shard->apart)
        mem_free(shard->at);
}

void store_index_fini(struct store_index *index)
{
    for (unsigned i = 0; i < INDEX_SHARDS; i++)
        array_free(index, &index->shards[i]);
    table_free(&index->table, NULL);
    table_free(&index->former, NULL);
    *index = (struct store_index){0};
}

static bool is_below(const struct index_shard *shard, uint32_t slot, uint64_t position)
{
    return slot < shard->slots && shard->at[slot].size != 0 && shard->at[slot].position < position;
}

/* First slot from its home on that is a gap or whose position is not below `position`; nor is any
 * behind it. Mostly one of the first few; but clients know the ring, and can choose keys
 * that crowd: so steps double, and are halved again. */
static uint32_t seek(const struct index_shard *shard, uint64_t position)
{
    uint32_t slot = home_of(shard, position), step = 1;

    for (; is_below(shard, slot + step - 1, position); step *= 2)
        slot += step;
    for (step /= 2; step > 0; step /= 2)
        slot += is_below(shard, slot + step - 1, position) ? step : 0;
    return slot;
}

void store_index_expect(const struct store_index *index, uint64_t position)
{
    const struct index_shard *shard = shard_of(index, position);

    if (shard->count > 0)
        mem_prefetch(&shard->at[home_of(shard, position)], EXPECTED_SLOTS * sizeof(struct entry));
}

static bool slot_has(const struct index_shard *shard, uint32_t slot, uint64_t position)
{
    return slot < shard->slots && shard->at[slot].size != 0 && shard->at[slot].position == position;
}

struct entry *store_index_find(const struct store_index *index, uint64_t position, bool hint,
                               uint32_t fingerprint)
{
    struct index_shard *shard = shard_of(index, position);

    if (shard->count == 0)
        return NULL;
    for (uint32_t slot = seek(shard, position); slot_has(shard, slot, position); slot++) {
        struct entry *entry = &shard->at[slot];

        if (entry->fingerprint == fingerprint && ((entry->flags & ENTRY_HINT) != 0) == hint)
            return entry;
    }
    return NULL;
}

struct entry *store_index_find_at(const struct store_index *index, uint64_t position,
                                  uint64_t segment, uint64_t offset)
{
    struct index_shard *shard = shard_of(index, position);

    if (shard->count == 0)
        return NULL;
    for (uint32_t slot = seek(shard, position); slot_has(shard, slot, position); slot++) {
        struct entry *entry = &shard->at[slot];

        if (entry->segment == segment && entry->offset == offset)
            return entry;
    }
    return NULL;
}

/* Puts `entry` into its place; NULL: the entries behind the last home fill their slots. */
static struct entry *insert_entry(struct index_shard *shard, const struct entry *entry)
{
    uint32_t slot = seek(shard, entry->position), gap = slot;

    while (gap < shard->slots && shard->at[gap].size != 0)
        gap++;
    if (gap == shard->slots)
        return NULL;
    memmove(&shard->at[slot + 1], &shard->at[slot], (gap - slot) * sizeof(*shard->at));
    shard->at[slot] = *entry;
    shard->count++;
    return &shard->at[slot];
}

/* Puts all entries of a shard into `larger`, which replaces it. False: they do not fit, and
 * `larger` is of no use any more. */
static bool move_shard(struct store_index *index, struct index_shard *shard,
                       struct index_shard larger)
{
    uint32_t next = 0;

    for (uint32_t slot = 0; slot < shard->slots; slot++) {
        const struct entry *entry = &shard->at[slot];

        if (entry->size == 0)
            continue;
        next = MAX(next, home_of(&larger, entry->position));
        if (next == larger.slots)
            return false;
        larger.at[next++] = *entry;
        larger.count++;
    }
    assert(larger.count == shard->count);
    array_free(index, shard);
    index->slots += larger.slots;
    *shard = larger;
    return true;
}

/* Into an array of its own. Positions that crowd behind the last home (colliding keys in a test, an
 * attacker's choice) need more room there, not more homes. */
static void set_apart(struct store_index *index, struct index_shard *shard, uint32_t capacity,
                      uint32_t overflow)
{
    struct index_shard larger;

    assert(capacity > 0);
    do {
        larger =
            (struct index_shard){.capacity = capacity, .slots = capacity + overflow, .apart = true};
        larger.at = mem_alloc(larger.slots * sizeof(struct entry));
        overflow += larger.slots / 4;
    } while (!move_shard(index, shard, larger) && (mem_free(larger.at), true));
}

/* How many of a table's slots lie behind the last home: the fuller, the farther do entries lie
 * behind theirs. */
static uint32_t table_overflow(uint32_t slots)
{
    return OVERFLOW_SLOTS + MIN(slots / 32, (uint32_t)TABLE_OVERFLOW_MAX);
}

/* False: it does not fit, or its place was before that of another one. */
static bool put_into_table(struct store_index *index, struct index_shard *shard)
{
    struct index_table *table = &index->table;
    uint32_t number = (uint32_t)(shard - index->shards);
    struct index_shard larger = {.capacity = table->slots - table_overflow(table->slots),
                                 .slots = table->slots,
                                 .at = table->at + (size_t)table->used * table->slots};

    assert(table->used <= table->places);
    if (shard->count > larger.capacity || table->used == table->places ||
        (table->used > 0 && number <= table->last))
        return false;
    table->used++;
    table->last = number;
    return move_shard(index, shard, larger);
}

static void move_next(struct store_index *index)
{
    struct index_shard *shard = &index->shards[index->moved++];
    const struct entry *end =
        shard->slots > 0 && !shard->apart ? shard->at + shard->slots : NULL; /* in `former` */

    assert(index->moved <= INDEX_SHARDS);
    if (shard->slots > 0 && !put_into_table(index, shard) && !shard->apart)
        set_apart(index, shard, shard->capacity, shard->slots - shard->capacity);
    if (index->moved == INDEX_SHARDS)
        table_free(&index->former, NULL);
    else if (end)
        table_free(&index->former, end);
}

/* The new table is an eighth larger than the entries need. */
static void begin_table(struct store_index *index)
{
    uint64_t shards = 0, slots;

    assert(!index->former.at);
    assert(index->count > 0);
    for (unsigned i = 0; i < INDEX_SHARDS; i++)
        shards += index->shards[i].slots > 0; /* loops have a part of the ring each */
    slots = index->count * 100 / FULL_PERCENT * 9 / 8 / shards + OVERFLOW_SLOTS;
    index->former = index->table;
    index->table = table_new((uint32_t)shards, (uint32_t)slots);
    index->full = slots * shards * FULL_PERCENT / 100;
    index->moved = 0;
}

void store_index_reserve(struct store_index *index, unsigned number, uint32_t count, uint64_t total)
{
    struct index_shard *shard = &index->shards[number];
    uint32_t capacity = MAX((uint32_t)CAPACITY_MIN, count + count / 6);

    assert(shard->count == 0);
    if (count == 0)
        return;
    if (!index->table.at) { /* the others have about as many, unless this one is crowded */
        uint64_t places = MIN(2 * total / count + 1, (uint64_t)INDEX_SHARDS);

        index->table = table_new((uint32_t)places, capacity + OVERFLOW_SLOTS);
        index->moved = INDEX_SHARDS;
    }
    if (index->table.used < index->table.places)
        index->full += (uint64_t)index->table.slots * FULL_PERCENT / 100;
    if (count > index->table.slots || !put_into_table(index, shard))
        set_apart(index, shard, capacity, OVERFLOW_SLOTS);
}

struct entry *store_index_add(struct store_index *index, const struct entry *entry)
{
    struct index_shard *shard = shard_of(index, entry->position);
    struct entry *added;

    assert(entry->size != 0);
    if (index->table.at && index->moved < INDEX_SHARDS)
        move_next(index);
    else if (index->count >= MAX(index->full, (uint64_t)TABLE_FROM))
        begin_table(index);
    if (shard->count >= shard->capacity - shard->capacity / 32) {
        set_apart(index, shard, shard->capacity + MAX((uint32_t)CAPACITY_MIN, shard->capacity / 8),
                  OVERFLOW_SLOTS);
    }
    added = insert_entry(shard, entry);
    while (!added) {
        set_apart(index, shard, shard->capacity,
                  shard->slots - shard->capacity + MAX((uint32_t)OVERFLOW_SLOTS, shard->slots / 4));
        added = insert_entry(shard, entry);
    }
    index->count++;
    return added;
}

void store_index_remove(struct store_index *index, struct entry *entry)
{
    struct index_shard *shard = shard_of(index, entry->position);
    uint32_t slot = (uint32_t)(entry - shard->at), end = slot + 1;

    assert(slot < shard->slots);
    assert(entry->size != 0);
    /* Closes the gap: the following entries move up, unless they are at home. */
    while (end < shard->slots && shard->at[end].size != 0 &&
           home_of(shard, shard->at[end].position) != end)
        end++;
    memmove(&shard->at[slot], &shard->at[slot + 1], (end - slot - 1) * sizeof(*shard->at));
    shard->at[end - 1] = (struct entry){0};
    shard->count--;
    index->peak = MAX(index->peak, index->count);
    index->count--;
}

static void fit_apart(struct store_index *index, struct index_shard *shard)
{
    if (shard->count > 0) {
        set_apart(index, shard, MAX((uint32_t)CAPACITY_MIN, shard->count + shard->count / 6),
                  OVERFLOW_SLOTS);
        return;
    }
    array_free(index, shard);
    *shard = (struct index_shard){0};
}

static void begin_shrinking(struct store_index *index)
{
    const bool small = index->count < TABLE_FROM;

    assert(!index->former.at);
    index->peak = 0;
    for (unsigned i = 0; i < INDEX_SHARDS; i++)
        if (index->shards[i].slots > 0 && (small || index->shards[i].count == 0))
            fit_apart(index, &index->shards[i]);
    if (small) {
        table_free(&index->table, NULL);
        index->full = 0;
    } else {
        begin_table(index);
    }
}

void store_index_shrink(struct store_index *index, uint64_t now_ms)
{
    assert(index->count <= index->slots);
    if (index->table.at && index->moved < INDEX_SHARDS) {
        for (uint64_t slots = 0; slots < SHRINK_SLOTS && index->moved < INDEX_SHARDS;
             move_next(index))
            slots += index->shards[index->moved].slots;
    } else if (index->count >= index->peak - index->peak / 32) {
        index->dense_ms = now_ms;
    } else if (now_ms >= index->dense_ms + SPARSE_MS) {
        begin_shrinking(index);
    }
}

struct index_cursor store_index_from(const struct store_index *index, uint64_t position)
{
    const struct index_shard *shard = shard_of(index, position);

    return (struct index_cursor){(uint32_t)(shard - index->shards), seek(shard, position)};
}

struct entry *store_index_next(const struct store_index *index, struct index_cursor *cursor)
{
    for (; cursor->shard < INDEX_SHARDS; cursor->shard++, cursor->slot = 0) {
        const struct index_shard *shard = &index->shards[cursor->shard];

        while (cursor->slot < shard->slots) {
            struct entry *entry = &shard->at[cursor->slot++];

            if (entry->size != 0)
                return entry;
        }
    }
    return NULL;
}

void store_index_step_back(struct index_cursor *cursor)
{
    assert(cursor->slot > 0);
    cursor->slot--;
}

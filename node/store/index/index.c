/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/index/index.h"

#include "proto/base/memory.h"

enum {
    CROWD_ENTRIES = 1024, /* a longer run without a gap suggests chosen keys */
    /* A smaller index has no table, only an array for each shard. */
    TABLE_FROM = 16 * INDEX_SHARDS,
    /* Most entries lie within this many slots, beginning with the one before their home. */
    EXPECTED_SLOTS = 5,
    /* After removals the index waits this long before it shrinks, because new keys may fill the
     * gaps. */
    SPARSE_MS = 15000,
    SHRINK_SLOTS = 65536, /* the most slots that one call of store_index_shrink moves */
    /* A table is filled this far, so an entry of 44 bytes costs 50 to 57 bytes. */
    FULL_PERCENT = 88,
};

static struct index_shard *shard_of(const struct store_index *index, uint64_t position)
{
    return (struct index_shard *)&index->shards[position >> (64 - INDEX_SHARD_BITS)];
}

/* Returns the position's preferred slot. It never falls as the position rises, so entries in the
 * order of their homes are in ring order. */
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

static struct index_table table_new(uint64_t slots, uint32_t room)
{
    assert(slots > 0 && room > 0);
    return (struct index_table){
        .at = mem_pages(slots * sizeof(struct entry)), .slots = slots, .room = room};
}

/* Frees the table's memory before `end`, or the whole table if `end` is NULL. */
static void table_free(struct index_table *table, const struct entry *end)
{
    size_t to = table->slots * sizeof(struct entry);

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

/* In the next functions, a slot number below 0 wraps around to a huge one, and so counts as outside
 * the shard. */
static bool is_taken(const struct index_shard *shard, uint32_t slot)
{
    return slot < shard->slots && shard->at[slot].sizes != 0;
}

static bool is_gap(const struct index_shard *shard, uint32_t slot)
{
    return slot < shard->slots && shard->at[slot].sizes == 0;
}

static bool is_below(const struct index_shard *shard, uint32_t slot, uint64_t position)
{
    return is_taken(shard, slot) && shard->at[slot].position < position;
}

static bool is_at_least(const struct index_shard *shard, uint32_t slot, uint64_t position)
{
    return is_taken(shard, slot) && shard->at[slot].position >= position;
}

/* Returns the slot at which the entries at or after `position` begin. The search starts at the
 * position's home. It doubles its steps, because clients can choose keys that form long runs. */
static uint32_t seek(const struct index_shard *shard, uint64_t position)
{
    uint32_t slot = home_of(shard, position), step = 1;

    if (is_at_least(shard, slot - 1, position)) {
        for (; is_at_least(shard, slot - step, position); step *= 2)
            slot -= step;
        for (step /= 2; step > 0; step /= 2)
            slot -= is_at_least(shard, slot - step, position) ? step : 0;
        return slot;
    }
    for (; is_below(shard, slot + step - 1, position); step *= 2)
        slot += step;
    for (step /= 2; step > 0; step /= 2)
        slot += is_below(shard, slot + step - 1, position) ? step : 0;
    return slot;
}

void store_index_prefetch(const struct store_index *index, uint64_t position)
{
    const struct index_shard *shard = shard_of(index, position);
    const uint32_t home = home_of(shard, position);

    if (shard->count > 0)
        mem_prefetch(&shard->at[home - (home > 0)], EXPECTED_SLOTS * sizeof(struct entry));
}

static bool slot_has(const struct index_shard *shard, uint32_t slot, uint64_t position)
{
    return is_taken(shard, slot) && shard->at[slot].position == position;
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

bool store_index_find_sole(const struct store_index *index, uint64_t position,
                           struct entry **ret_entry)
{
    struct index_shard *shard = shard_of(index, position);
    uint32_t slot;

    *ret_entry = NULL;
    if (shard->count == 0)
        return true;
    slot = seek(shard, position);
    if (!slot_has(shard, slot, position))
        return true;
    *ret_entry = &shard->at[slot];
    return !slot_has(shard, slot + 1, position);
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

/* Inserts an entry by moving its neighbours toward the nearest gap. Returns NULL if the entry
 * belongs behind a long run that reaches the last slot, because loading such a shard in order would
 * move the whole run for each entry. */
static struct entry *insert_entry(struct index_shard *shard, const struct entry *entry)
{
    uint32_t slot = seek(shard, entry->position), moved = 0;

    assert(shard->count < shard->slots);
    while (!is_gap(shard, slot + moved) && !is_gap(shard, slot - 1 - moved))
        moved++;
    if (slot == shard->slots && moved > CROWD_ENTRIES)
        return NULL;
    if (is_gap(shard, slot + moved)) {
        memmove(&shard->at[slot + 1], &shard->at[slot], moved * sizeof(*entry));
    } else {
        slot--;
        memmove(&shard->at[slot - moved], &shard->at[slot - moved + 1], moved * sizeof(*entry));
    }
    shard->at[slot] = *entry;
    shard->count++;
    shard->tags |= entry_tag_bits(entry);
    return &shard->at[slot];
}

/* Moves all entries of a shard into the empty shard `to`, which then replaces it. The loop copies
 * gaps too, because that is cheaper than a branch that the processor cannot predict. */
static void move_shard(struct store_index *index, struct index_shard *shard, struct index_shard to)
{
    const uint32_t count = shard->count;
    uint32_t next = 0;

    assert(count <= to.slots && to.count == 0);
    for (const struct entry *entry = shard->at; to.count < count; entry++) {
        const uint32_t last = to.slots - (count - to.count); /* leaves room for the rest */
        const uint32_t wanted = MIN(home_of(&to, entry->position), last);
        const bool taken = entry->sizes != 0;

        next = MAX(next, wanted);
        to.at[next] = *entry;
        next += taken;
        to.count += taken;
    }
    array_free(index, shard);
    index->slots += to.slots;
    to.tags = shard->tags;
    *shard = to;
}

/* Moves the shard to an array of its own, which has `overflow` extra slots behind its last home. */
static void move_shard_to_own_array(struct store_index *index, struct index_shard *shard,
                                    uint32_t capacity, uint32_t overflow)
{
    struct index_shard to = {.capacity = capacity, .slots = capacity + overflow, .apart = true};

    assert(capacity > 0);
    if (!shard->apart)
        index->table.abandoned += shard->slots;
    to.at = mem_alloc(to.slots * sizeof(struct entry));
    move_shard(index, shard, to);
}

static uint64_t slots_for(uint64_t entries)
{
    return entries * 100 / FULL_PERCENT;
}

/* Gives the shard the next slots of the table, for `count` entries and its share of new ones. The
 * shard gets an array of its own instead if the table has too few slots left, or has a later shard
 * already. */
static void put_into_table(struct store_index *index, struct index_shard *shard, uint32_t count)
{
    struct index_table *table = &index->table;
    const uint32_t number = (uint32_t)(shard - index->shards);
    const uint32_t slots = (uint32_t)slots_for(count) + table->room;

    assert(table->used <= table->slots);
    if (slots > table->slots - table->used || (table->used > 0 && number <= table->last)) {
        move_shard_to_own_array(index, shard, slots, 0);
        return;
    }
    move_shard(
        index, shard,
        (struct index_shard){.capacity = slots, .slots = slots, .at = table->at + table->used});
    table->used += slots;
    table->last = number;
}

static void move_next(struct store_index *index)
{
    struct index_shard *shard = &index->shards[index->moved++];
    const struct entry *end =
        shard->slots > 0 && !shard->apart ? shard->at + shard->slots : NULL; /* in `former` */

    assert(index->moved <= INDEX_SHARDS);
    if (shard->slots > 0)
        put_into_table(index, shard, shard->count);
    if (index->moved == INDEX_SHARDS)
        table_free(&index->former, NULL);
    else if (end)
        table_free(&index->former, end);
}

/* The new table is up to an eighth larger than the entries need. */
static void begin_table(struct store_index *index)
{
    uint64_t shards = 0, room;

    assert(!index->former.at);
    assert(index->count > 0);
    for (unsigned i = 0; i < INDEX_SHARDS; i++)
        /* Only some shards are in use, because each loop has only a part of the ring. */
        shards += index->shards[i].slots > 0;
    room = MAX(slots_for(index->count / 8) / shards, UINT64_C(1));
    index->former = index->table;
    /* One entry may be added with each shard that moves. */
    index->table =
        table_new(slots_for(index->count + INDEX_SHARDS) + shards * room, (uint32_t)room);
    index->full = index->count + index->count / 8;
    index->moved = 0;
}

void store_index_reserve(struct store_index *index, unsigned number, uint32_t count, uint64_t total)
{
    const uint32_t planned = count + count / 32;

    assert(index->shards[number].count == 0);
    if (count == 0)
        return;
    if (!index->table.at) {
        index->table = table_new(slots_for(total + total / 32) + INDEX_SHARDS, 1);
        index->moved = INDEX_SHARDS;
    }
    index->full += planned;
    put_into_table(index, &index->shards[number], planned);
}

/* Returns whether the table wastes so many slots that it should be replaced. While new keys replace
 * purged ones, each shard outgrows its slots sooner or later, and then takes twice its memory.
 * Waiting for many removals keeps the cost of the move per removal low. */
static bool table_is_wasteful(const struct store_index *index)
{
    const struct index_table *table = &index->table;

    return table->abandoned > table->slots / 64 && table->removals > index->count / 64 &&
           index->count >= TABLE_FROM;
}

/* Returns the next larger capacity. The step is small, because a small index has few entries in
 * each shard, so each spare slot counts. */
static uint32_t grown(uint32_t capacity)
{
    return capacity + capacity / 8 + 1;
}

struct entry *store_index_add(struct store_index *index, const struct entry *entry)
{
    struct index_shard *shard = shard_of(index, entry->position);
    struct entry *added;

    assert(entry->sizes != 0);
    if (index->table.at && index->moved < INDEX_SHARDS)
        move_next(index);
    else if (index->count >= MAX(index->full, TABLE_FROM) || table_is_wasteful(index))
        begin_table(index);
    if (shard->count >= shard->capacity - shard->capacity / 32)
        move_shard_to_own_array(index, shard, grown(shard->capacity), 0);
    else if (!index->table.at && shard->capacity > grown(grown(shard->count)))
        move_shard_to_own_array(index, shard, grown(shard->count), 0);
    added = insert_entry(shard, entry);
    while (!added) {
        move_shard_to_own_array(index, shard, shard->capacity,
                                shard->slots - shard->capacity + shard->slots / 4);
        added = insert_entry(shard, entry);
    }
    index->count++;
    return added;
}

void store_index_remove(struct store_index *index, struct entry *entry)
{
    struct index_shard *shard = shard_of(index, entry->position);
    uint32_t gap = (uint32_t)(entry - shard->at);

    assert(is_taken(shard, gap));
    /* No gap may come between an entry and its home. */
    for (; is_taken(shard, gap + 1) && home_of(shard, shard->at[gap + 1].position) <= gap; gap++)
        shard->at[gap] = shard->at[gap + 1];
    for (; is_taken(shard, gap - 1) && home_of(shard, shard->at[gap - 1].position) >= gap; gap--)
        shard->at[gap] = shard->at[gap - 1];
    shard->at[gap] = (struct entry){0};
    shard->count--;
    index->peak = MAX(index->peak, index->count);
    index->count--;
    index->table.removals++;
}

static void shrink_to_own_array(struct store_index *index, struct index_shard *shard)
{
    if (shard->count > 0) {
        move_shard_to_own_array(index, shard, grown(shard->count), 0);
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
            shrink_to_own_array(index, &index->shards[i]);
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
    } else if (index->cramped || now_ms >= index->dense_ms + SPARSE_MS) {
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

            if (entry->sizes != 0)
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

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replica/retries/recent_requests.h"

#include "proto/base/hash.h"
#include "proto/base/memory.h"
#include "ring/layout.h"

enum { SLOT_BITS = 17, SLOTS = 1 << SLOT_BITS, NEWEST_MAX = 32, RANGE_BITS = 14 };

static_assert(1 << RANGE_BITS >= LAYOUT_PARTITIONS_MAX, "a range lies in one partition");
static_assert(RECENT_TABLE_IDS % NEWEST_MAX == 0, "a full table has all its ids");
static_assert(RECENT_TABLE_IDS <= SLOTS / 4 * 3, "a free slot is a few steps away");

struct __attribute__((packed)) slot {
    uint64_t hash; /* 0: free */
    uint16_t variant;
};

/* Open addressing: an id's hash selects its slot, or the next free one. */
struct table {
    uint64_t last_ms; /* when the last id was added */
    uint32_t count;
    struct slot slots[SLOTS];
};

/* Tables are filled one after the other and never rehashed. So growing causes no pause, and all
 * inserts go to one table. Only a retry searches them all. */
struct recent {
    uint8_t key[HASH_KEY_SIZE];
    uint64_t lost_ms; /* `last_ms` of the table that was dropped last */
    unsigned count, count_max, newest_count;
    struct slot newest[NEWEST_MAX];          /* counted in tables[0], but not inserted yet */
    struct table *tables[RECENT_TABLES_MAX]; /* newest first; tables[0] is being filled */
    uint16_t handovers[1 << RANGE_BITS];     /* how often each range of positions was handed over */
};

/* Adds a salt that changes whenever this range is handed over. That hides its old ids, which cannot
 * be removed from the tables. */
static uint64_t salted(const struct recent *recent, uint64_t position)
{
    return position + recent->handovers[position >> (64 - RANGE_BITS)];
}

void recent_hand_over(struct recent *recent, uint64_t position)
{
    recent->handovers[position >> (64 - RANGE_BITS)]++;
}

/* The hash is keyed, because clients choose their ids, and could otherwise make one collide with
 * another key's. */
static uint64_t hash_of(const struct recent *recent, uint64_t position, const struct request_id *id)
{
    uint8_t bytes[sizeof(position) + REQUEST_ID_SIZE];
    uint64_t hash;

    memcpy(bytes, &position, sizeof(position));
    memcpy(bytes + sizeof(position), id->bytes, REQUEST_ID_SIZE);
    hash = hash64(recent->key, bytes_of(bytes, sizeof(bytes)));
    return hash ? hash : 1;
}

static uint32_t home_slot(uint64_t hash)
{
    return (uint32_t)(hash >> (64 - SLOT_BITS));
}

/* The slot that holds `hash`, or the free one where it would go. */
static uint32_t slot_of(const struct table *table, uint64_t hash)
{
    uint32_t slot = home_slot(hash);

    while (table->slots[slot].hash != 0 && table->slots[slot].hash != hash)
        slot = (slot + 1) % SLOTS;
    return slot;
}

struct recent *recent_new(const uint8_t key[static HASH_KEY_SIZE])
{
    struct recent *recent = mem_alloc(sizeof(*recent));

    memcpy(recent->key, key, HASH_KEY_SIZE);
    recent->count_max = RECENT_TABLES_MAX;
    recent->tables[recent->count++] = mem_alloc(sizeof(struct table));
    return recent;
}

void recent_free(struct recent *recent)
{
    while (recent && recent->count > 0)
        mem_free(recent->tables[--recent->count]);
    mem_free(recent);
}

uint64_t recent_memory(const struct recent *recent)
{
    return sizeof(*recent) + recent->count * sizeof(struct table);
}

/* Allows at least two tables, because a single one would forget all ids whenever it filled up. */
void recent_limit_memory(struct recent *recent, uint64_t bytes)
{
    const uint64_t tables = MAX(bytes / sizeof(struct table), UINT64_C(2));

    recent->count_max = (unsigned)MIN(tables, RECENT_TABLES_MAX);
}

/* Puts an empty table in front of the full one. It reuses the oldest table if that has expired, or
 * if no more are allowed. */
static void turn_over(struct recent *recent, uint64_t now_ms)
{
    struct table *table = NULL;

    assert(recent->tables[0]->count == RECENT_TABLE_IDS);
    while (recent->count >= recent->count_max ||
           (recent->count > 0 && now_ms - recent->tables[recent->count - 1]->last_ms > RECENT_MS)) {
        mem_free(table);
        table = recent->tables[--recent->count];
        recent->lost_ms = table->last_ms;
    }
    if (table)
        memset(table, 0, sizeof(*table));
    else
        table = mem_alloc(sizeof(*table));
    for (unsigned i = recent->count; i > 0; i--)
        recent->tables[i] = recent->tables[i - 1];
    recent->tables[0] = table;
    recent->count++;
    assert(recent->count <= RECENT_TABLES_MAX);
}

/* A table is larger than the processor's cache, so ids enter it several at a time. */
static void insert_newest(struct recent *recent)
{
    struct table *table = recent->tables[0];

    for (unsigned i = 0; i < recent->newest_count; i++)
        __builtin_prefetch(&table->slots[home_slot(recent->newest[i].hash)], 1);
    for (unsigned i = 0; i < recent->newest_count; i++)
        table->slots[slot_of(table, recent->newest[i].hash)] = recent->newest[i];
    recent->newest_count = 0;
}

struct recent_put recent_put_of(const struct version *version)
{
    struct recent_put put = {.id = version->request_id};

    if (version->flags & VERSION_NAMED) {
        put.variant = request_id_variant(&put.id);
        request_id_set_variant(&put.id, 0);
    }
    return put;
}

static void add(struct recent *recent, uint64_t position, const struct recent_put *put,
                uint64_t now_ms)
{
    uint64_t hash = hash_of(recent, position, &put->id);
    struct table *table;

    if (recent->tables[0]->count == RECENT_TABLE_IDS)
        turn_over(recent, now_ms);
    table = recent->tables[0];
    recent->newest[recent->newest_count++] = (struct slot){hash, put->variant};
    if (recent->newest_count == NEWEST_MAX)
        insert_newest(recent);
    table->last_ms = now_ms;
    table->count++;
}

void recent_add(struct recent *recent, uint64_t position, const struct recent_put *put,
                uint64_t now_ms)
{
    add(recent, salted(recent, position), put, now_ms);
}

/* The entry by which recent_forget cancels a position's ids. It is stored under the complement of
 * the position, and outlives all earlier ids. */
static const struct recent_put forgotten;

void recent_forget(struct recent *recent, uint64_t position, uint64_t now_ms)
{
    add(recent, ~salted(recent, position), &forgotten, now_ms);
}

static const struct slot *find_hash(const struct recent *recent, uint64_t hash)
{
    assert(hash != 0);
    for (unsigned i = recent->newest_count; i > 0; i--) {
        if (recent->newest[i - 1].hash == hash)
            return &recent->newest[i - 1];
    }
    for (unsigned i = 0; i < recent->count; i++) {
        const struct table *table = recent->tables[i];
        const struct slot *slot = &table->slots[slot_of(table, hash)];

        if (slot->hash == hash)
            return slot;
    }
    return NULL;
}

bool recent_forgot(const struct recent *recent, const struct request_id *id, uint64_t now_ms,
                   uint64_t wall_ms)
{
    return recent->lost_ms > 0 && request_id_unix_ms(id) + (now_ms - recent->lost_ms) <= wall_ms;
}

bool recent_lost_record(const struct recent *recent, uint64_t position)
{
    return find_hash(recent, hash_of(recent, ~salted(recent, position), &forgotten.id));
}

bool recent_has(const struct recent *recent, uint64_t position, const struct request_id *id)
{
    return find_hash(recent, hash_of(recent, salted(recent, position), id)) &&
           !recent_lost_record(recent, position);
}

bool recent_has_put(const struct recent *recent, uint64_t position, const struct recent_put *put)
{
    const struct slot *slot =
        find_hash(recent, hash_of(recent, salted(recent, position), &put->id));

    return slot && slot->variant == put->variant && recent_has(recent, position, &put->id);
}

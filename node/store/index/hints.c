/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/index/hints.h"

#include "proto/base/memory.h"

enum {
    HEAD_BITS_MIN = 6,
    NAME_OVERHEAD = 24, /* the allocator's overhead for each name */
    CAPACITY_MIN = 64,
    WALK_MAX = 1 << 16, /* slots that one call looks at: a third of a millisecond */
};

void store_hints_fini(struct store_hints *hints)
{
    for (uint32_t i = 0; i < hints->count; i++)
        mem_free(hints->slots[i].name);
    mem_free(hints->slots);
    mem_free(hints->heads);
    mem_free(hints->targets);
    *hints = (struct store_hints){0};
}

static uint32_t *head_of(const struct store_hints *hints, uint64_t position)
{
    assert(hints->head_bits >= HEAD_BITS_MIN);
    /* The position is hashed again, because the keys may crowd in one part of the ring. */
    return &hints->heads[position * UINT64_C(0x9e3779b97f4a7c15) >> (64 - hints->head_bits)];
}

static bool hint_has_key(const struct hint *slot, const struct store_key *key)
{
    return slot->position == key->position &&
           bytes_equal(bytes_of(slot->name, slot->bucket_size), key->bucket) &&
           bytes_equal(bytes_of(slot->name + slot->bucket_size, slot->key_size), key->key);
}

struct hint *store_hints_find(const struct store_hints *hints, const struct store_key *key)
{
    if (hints->count == 0)
        return NULL;
    for (uint32_t at = *head_of(hints, key->position); at != 0; at = hints->slots[at - 1].next) {
        if (hint_has_key(&hints->slots[at - 1], key))
            return &hints->slots[at - 1];
    }
    return NULL;
}

struct hint *store_hints_find_sequence(const struct store_hints *hints, uint64_t position,
                                       uint64_t sequence)
{
    uint32_t at = hints->count ? *head_of(hints, position) : 0;

    while (at != 0 &&
           (hints->slots[at - 1].sequence != sequence || hints->slots[at - 1].position != position))
        at = hints->slots[at - 1].next;
    return at ? &hints->slots[at - 1] : NULL;
}

static uint64_t cost(size_t bucket_size, size_t key_size, uint64_t size)
{
    return size + sizeof(struct hint) + bucket_size + key_size;
}

uint64_t store_hints_cost(const struct store_record *record, uint64_t size)
{
    return cost(record->key.bucket.size, record->key.key.size, size);
}

static struct hint_target *find_target(const struct store_hints *hints, uint64_t target)
{
    for (unsigned t = 0; t < hints->target_count; t++) {
        if (hints->targets[t].target == target)
            return &hints->targets[t];
    }
    return NULL;
}

static struct hint_target *new_target(struct store_hints *hints, uint64_t target)
{
    assert(hints->target_count <= hints->target_capacity);
    if (hints->target_count == hints->target_capacity) {
        hints->target_capacity = MAX(8U, hints->target_capacity * 2);
        hints->targets =
            mem_resize(hints->targets, hints->target_capacity, sizeof(*hints->targets));
    }
    hints->targets[hints->target_count] = (struct hint_target){.target = target};
    return &hints->targets[hints->target_count++];
}

static void count_targets(struct store_hints *hints, const struct hint *slot)
{
    assert(slot->target_count <= STORE_TARGETS_MAX);
    for (unsigned i = 0; i < slot->target_count; i++) {
        struct hint_target *target = find_target(hints, slot->targets[i]);

        if (!target)
            target = new_target(hints, slot->targets[i]);
        target->count++;
    }
}

static void uncount_targets(struct store_hints *hints, const struct hint *slot)
{
    for (unsigned i = 0; i < slot->target_count; i++) {
        struct hint_target *target = find_target(hints, slot->targets[i]);

        assert(target != NULL);
        if (--target->count == 0)
            *target = hints->targets[--hints->target_count];
    }
}

static void rehash(struct store_hints *hints)
{
    assert(hints->head_bits < 32);
    hints->head_bits = hints->head_bits ? hints->head_bits + 1 : HEAD_BITS_MIN;
    mem_free(hints->heads);
    hints->heads = mem_alloc(sizeof(*hints->heads) << hints->head_bits);
    for (uint32_t i = 0; i < hints->count; i++) {
        struct hint *slot = &hints->slots[i];

        slot->next = *head_of(hints, slot->position);
        *head_of(hints, slot->position) = i + 1;
    }
}

static void resize_slots(struct store_hints *hints, uint32_t capacity)
{
    assert(capacity >= hints->count);
    hints->slots = mem_resize(hints->slots, capacity, sizeof(*hints->slots));
    hints->capacity = capacity;
}

static struct hint *add_hint(struct store_hints *hints, const struct store_key *key)
{
    struct hint *slot;

    assert(key->space == STORE_HINT);
    assert(hints->count < UINT32_MAX);
    if (hints->head_bits == 0 || hints->count >> hints->head_bits != 0)
        rehash(hints);
    if (hints->count == hints->capacity)
        resize_slots(hints, MAX(CAPACITY_MIN, hints->capacity + hints->capacity / 2));
    slot = &hints->slots[hints->count++];
    *slot = (struct hint){
        .position = key->position,
        .partition = (uint16_t)key->partition,
        .bucket_size = (uint8_t)key->bucket.size,
        .key_size = (uint16_t)key->key.size,
        .next = *head_of(hints, key->position),
        .name = mem_alloc(key->bucket.size + key->key.size),
    };
    if (key->bucket.size)
        memcpy(slot->name, key->bucket.data, key->bucket.size);
    if (key->key.size)
        memcpy(slot->name + key->bucket.size, key->key.data, key->key.size);
    *head_of(hints, key->position) = hints->count;
    hints->name_bytes += key->bucket.size + key->key.size;
    hints->bytes += cost(key->bucket.size, key->key.size, 0);
    return slot;
}

void store_hints_set(struct store_hints *hints, const struct store_record *record,
                     uint64_t sequence, uint64_t size)
{
    struct hint *slot = store_hints_find(hints, &record->key);

    assert(sequence != 0);
    if (!slot)
        slot = add_hint(hints, &record->key);
    uncount_targets(hints, slot);
    hints->bytes += size - slot->size;
    slot->sequence = sequence;
    slot->size = (uint32_t)size;
    slot->target_count = (uint8_t)record->target_count;
    for (unsigned i = 0; i < record->target_count; i++)
        slot->targets[i] = record->targets[i];
    count_targets(hints, slot);
}

/* Returns the link in the hash chain that points to this slot. `number` is the slot's index plus
 * one. */
static uint32_t *link_to(const struct store_hints *hints, uint32_t number)
{
    uint32_t *link = head_of(hints, hints->slots[number - 1].position);

    assert(number >= 1 && number <= hints->count);
    while (*link != number)
        link = &hints->slots[*link - 1].next;
    return link;
}

/* The last hint fills the gap, so memory and walks shrink with the number of hints. */
static void drop_hint(struct store_hints *hints, struct hint *slot)
{
    uint32_t number = (uint32_t)(slot - hints->slots) + 1;

    assert(hints->bytes >= slot->size);
    *link_to(hints, number) = slot->next;
    uncount_targets(hints, slot);
    hints->name_bytes -= (uint64_t)slot->bucket_size + slot->key_size;
    hints->bytes -= cost(slot->bucket_size, slot->key_size, slot->size);
    mem_free(slot->name);
    if (number < hints->count) {
        *link_to(hints, hints->count) = number;
        *slot = hints->slots[hints->count - 1];
    }
    hints->count--;
    if (hints->capacity > CAPACITY_MIN && hints->count < hints->capacity / 4)
        resize_slots(hints, hints->capacity / 2);
}

void store_hints_remove_sequence(struct store_hints *hints, uint64_t position, uint64_t sequence)
{
    struct hint *slot = store_hints_find_sequence(hints, position, sequence);

    if (slot)
        drop_hint(hints, slot);
}

uint64_t store_hints_memory(const struct store_hints *hints)
{
    assert(hints->count > 0 || hints->name_bytes == 0);
    return hints->capacity * sizeof(struct hint) + (sizeof(*hints->heads) << hints->head_bits) +
           hints->name_bytes + (uint64_t)hints->count * NAME_OVERHEAD;
}

uint64_t store_hints_for(const struct store_hints *hints, uint64_t target)
{
    const struct hint_target *found = find_target(hints, target);

    assert(hints->count > 0 || hints->target_count == 0);
    if (target == 0)
        return hints->count;
    return found ? found->count : 0;
}

static bool is_for(const struct hint *slot, const struct store_target *target)
{
    for (unsigned i = 0; i < slot->target_count; i++) {
        if (slot->targets[i] == target->id)
            return slot->partition % target->loops == target->loop;
    }
    return target->id == 0;
}

bool store_hints_walk(const struct store_hints *hints, const struct store_target *target,
                      uint64_t *cursor, struct store_record *ret_record)
{
    /* Walks backward, so a hint that moves into a gap was already visited. */
    uint64_t left = *cursor ? MIN(*cursor - 1, (uint64_t)hints->count) : hints->count;
    const uint64_t stop = left - MIN(left, WALK_MAX);
    const struct hint *slot = NULL;

    assert(target->id == 0 || target->loop < target->loops);
    while (!slot && left > stop)
        slot = is_for(&hints->slots[--left], target) ? &hints->slots[left] : NULL;
    *cursor = slot || left > 0 ? left + 1 : 0;
    if (!slot)
        return false;
    *ret_record = (struct store_record){
        .key = {.space = STORE_HINT,
                .partition = slot->partition,
                .position = slot->position,
                .bucket = bytes_of(slot->name, slot->bucket_size),
                .key = bytes_of(slot->name + slot->bucket_size, slot->key_size)},
        .target_count = slot->target_count,
        .object = {.size = slot->size},
    };
    memcpy(ret_record->targets, slot->targets, sizeof(slot->targets));
    return true;
}

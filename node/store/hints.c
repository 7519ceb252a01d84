/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/hints.h"

#include "proto/memory.h"

enum {
    HEAD_BITS_MIN = 6,
    NAME_OVERHEAD = 24, /* of the allocator */
    CAPACITY_MIN = 64,
    WALK_MAX = 1 << 16, /* slots that one call looks at: a third of a millisecond */
};

void store_hints_fini(struct store_hints *kept)
{
    for (uint32_t i = 0; i < kept->count; i++)
        mem_free(kept->slots[i].name);
    mem_free(kept->slots);
    mem_free(kept->heads);
    mem_free(kept->targets);
    *kept = (struct store_hints){0};
}

static uint32_t *head_of(const struct store_hints *kept, uint64_t position)
{
    /* Mixed, as keys may crowd in one part of the ring. */
    return &kept->heads[position * UINT64_C(0x9e3779b97f4a7c15) >> (64 - kept->head_bits)];
}

static bool same_key(const struct hint *slot, const struct store_key *key)
{
    return slot->position == key->position &&
           bytes_equal(bytes_of(slot->name, slot->bucket_size), key->bucket) &&
           bytes_equal(bytes_of(slot->name + slot->bucket_size, slot->key_size), key->key);
}

struct hint *store_hints_find(const struct store_hints *kept, const struct store_key *key)
{
    if (kept->count == 0)
        return NULL;
    for (uint32_t at = *head_of(kept, key->position); at != 0; at = kept->slots[at - 1].next) {
        if (same_key(&kept->slots[at - 1], key))
            return &kept->slots[at - 1];
    }
    return NULL;
}

struct hint *store_hints_find_sequence(const struct store_hints *kept, uint64_t position,
                                       uint64_t sequence)
{
    uint32_t at = kept->count ? *head_of(kept, position) : 0;

    while (at != 0 &&
           (kept->slots[at - 1].sequence != sequence || kept->slots[at - 1].position != position))
        at = kept->slots[at - 1].next;
    return at ? &kept->slots[at - 1] : NULL;
}

static uint64_t cost(size_t bucket_size, size_t key_size, uint64_t size)
{
    return size + sizeof(struct hint) + bucket_size + key_size;
}

uint64_t store_hints_cost(const struct store_record *record, uint64_t size)
{
    return cost(record->key.bucket.size, record->key.key.size, size);
}

static struct hint_target *find_target(const struct store_hints *kept, uint64_t target)
{
    for (unsigned t = 0; t < kept->target_count; t++) {
        if (kept->targets[t].target == target)
            return &kept->targets[t];
    }
    return NULL;
}

static struct hint_target *add_target(struct store_hints *kept, uint64_t target)
{
    if (kept->target_count == kept->target_capacity) {
        kept->target_capacity = MAX(8U, kept->target_capacity * 2);
        kept->targets = mem_resize(kept->targets, kept->target_capacity, sizeof(*kept->targets));
    }
    kept->targets[kept->target_count] = (struct hint_target){.target = target};
    return &kept->targets[kept->target_count++];
}

static void count_targets(struct store_hints *kept, const struct hint *slot)
{
    for (unsigned i = 0; i < slot->target_count; i++) {
        struct hint_target *target = find_target(kept, slot->targets[i]);

        if (!target)
            target = add_target(kept, slot->targets[i]);
        target->count++;
    }
}

static void uncount_targets(struct store_hints *kept, const struct hint *slot)
{
    for (unsigned i = 0; i < slot->target_count; i++) {
        struct hint_target *target = find_target(kept, slot->targets[i]);

        assert(target != NULL);
        if (--target->count == 0)
            *target = kept->targets[--kept->target_count];
    }
}

static void rehash(struct store_hints *kept)
{
    kept->head_bits = kept->head_bits ? kept->head_bits + 1 : HEAD_BITS_MIN;
    mem_free(kept->heads);
    kept->heads = mem_alloc(sizeof(*kept->heads) << kept->head_bits);
    for (uint32_t i = 0; i < kept->count; i++) {
        struct hint *slot = &kept->slots[i];

        slot->next = *head_of(kept, slot->position);
        *head_of(kept, slot->position) = i + 1;
    }
}

static void resize(struct store_hints *kept, uint32_t capacity)
{
    kept->slots = mem_resize(kept->slots, capacity, sizeof(*kept->slots));
    kept->capacity = capacity;
}

static struct hint *add(struct store_hints *kept, const struct store_key *key)
{
    struct hint *slot;

    assert(kept->count < UINT32_MAX);
    if (kept->head_bits == 0 || kept->count >> kept->head_bits != 0)
        rehash(kept);
    if (kept->count == kept->capacity)
        resize(kept, MAX((uint32_t)CAPACITY_MIN, kept->capacity + kept->capacity / 2));
    slot = &kept->slots[kept->count++];
    *slot = (struct hint){
        .position = key->position,
        .partition = (uint16_t)key->partition,
        .bucket_size = (uint8_t)key->bucket.size,
        .key_size = (uint16_t)key->key.size,
        .next = *head_of(kept, key->position),
        .name = mem_alloc(key->bucket.size + key->key.size),
    };
    if (key->bucket.size)
        memcpy(slot->name, key->bucket.data, key->bucket.size);
    if (key->key.size)
        memcpy(slot->name + key->bucket.size, key->key.data, key->key.size);
    *head_of(kept, key->position) = kept->count;
    kept->name_bytes += key->bucket.size + key->key.size;
    kept->bytes += cost(key->bucket.size, key->key.size, 0);
    return slot;
}

void store_hints_set(struct store_hints *kept, const struct store_record *record, uint64_t sequence,
                     uint64_t size)
{
    struct hint *slot = store_hints_find(kept, &record->key);

    assert(sequence != 0);
    if (!slot)
        slot = add(kept, &record->key);
    uncount_targets(kept, slot);
    kept->bytes += size - slot->size;
    slot->sequence = sequence;
    slot->size = (uint32_t)size;
    slot->target_count = (uint8_t)record->target_count;
    for (unsigned i = 0; i < record->target_count; i++)
        slot->targets[i] = record->targets[i];
    count_targets(kept, slot);
}

/* What leads to the slot of this number. */
static uint32_t *link_to(const struct store_hints *kept, uint32_t number)
{
    uint32_t *link = head_of(kept, kept->slots[number - 1].position);

    while (*link != number)
        link = &kept->slots[*link - 1].next;
    return link;
}

/* The last one takes its place, so that after an outage neither memory nor walks are for copies
 * that are gone. */
static void drop(struct store_hints *kept, struct hint *slot)
{
    uint32_t number = (uint32_t)(slot - kept->slots) + 1;

    *link_to(kept, number) = slot->next;
    uncount_targets(kept, slot);
    kept->name_bytes -= (uint64_t)slot->bucket_size + slot->key_size;
    kept->bytes -= cost(slot->bucket_size, slot->key_size, slot->size);
    mem_free(slot->name);
    if (number < kept->count) {
        *link_to(kept, kept->count) = number;
        *slot = kept->slots[kept->count - 1];
    }
    kept->count--;
    if (kept->capacity > CAPACITY_MIN && kept->count < kept->capacity / 4)
        resize(kept, kept->capacity / 2);
}

void store_hints_remove_sequence(struct store_hints *kept, uint64_t position, uint64_t sequence)
{
    struct hint *slot = store_hints_find_sequence(kept, position, sequence);

    if (slot)
        drop(kept, slot);
}

uint64_t store_hints_memory(const struct store_hints *kept)
{
    return kept->capacity * sizeof(struct hint) + (sizeof(*kept->heads) << kept->head_bits) +
           kept->name_bytes + (uint64_t)kept->count * NAME_OVERHEAD;
}

uint64_t store_hints_for(const struct store_hints *kept, uint64_t target)
{
    const struct hint_target *found = find_target(kept, target);

    if (target == 0)
        return kept->count;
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

bool store_hints_walk(const struct store_hints *kept, const struct store_target *target,
                      uint64_t *cursor, struct store_record *ret_record)
{
    /* From the last to the first: so whatever takes the place of one that is gone was looked at. */
    uint64_t left = *cursor ? MIN(*cursor - 1, (uint64_t)kept->count) : kept->count;
    const uint64_t stop = left - MIN(left, (uint64_t)WALK_MAX);
    const struct hint *slot = NULL;

    while (!slot && left > stop)
        slot = is_for(&kept->slots[--left], target) ? &kept->slots[left] : NULL;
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

/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/commands/key_set.h"

#include "proto/base/hash.h"
#include "proto/base/memory.h"

#include <stdio.h>

enum { CAPACITY_MIN = 1024 };

/* Returns the slot that holds this hash, or the free slot where it belongs. */
static uint64_t *slot_of(const struct key_set *set, uint64_t hash)
{
    size_t at = hash & (set->capacity - 1);

    while (set->hashes[at] != 0 && set->hashes[at] != hash)
        at = (at + 1) & (set->capacity - 1);
    return &set->hashes[at];
}

static bool grow(struct key_set *set)
{
    const struct key_set old = *set;
    const size_t capacity = MAX(2 * old.capacity, CAPACITY_MIN);

    if (capacity * sizeof(uint64_t) > set->bytes_max || !mem_available(capacity * sizeof(uint64_t)))
        return false;
    set->capacity = capacity;
    set->hashes = mem_alloc(capacity * sizeof(uint64_t));
    for (size_t i = 0; i < old.capacity; i++) {
        if (old.hashes[i] != 0)
            *slot_of(set, old.hashes[i]) = old.hashes[i];
    }
    mem_free(old.hashes);
    return true;
}

static uint64_t hash_of(struct shoal_bytes bucket, struct shoal_bytes key)
{
    static const uint8_t seed[HASH_KEY_SIZE];
    const uint64_t hash =
        ring_position(seed, bytes_of(bucket.data, bucket.size), bytes_of(key.data, key.size));

    return hash + (hash == 0);
}

bool key_set_has(const struct key_set *set, struct shoal_bytes bucket, struct shoal_bytes key)
{
    return set->capacity > 0 && *slot_of(set, hash_of(bucket, key)) != 0;
}

bool key_set_add(struct key_set *set, struct shoal_bytes bucket, struct shoal_bytes key)
{
    const uint64_t hash = hash_of(bucket, key);

    if (set->capacity > 0 && *slot_of(set, hash) == hash)
        return false;
    if (set->count == set->capacity / 4 * 3 && (set->overflowed || !grow(set))) {
        set->overflowed = true;
        return true;
    }
    *slot_of(set, hash) = hash;
    set->count++;
    return true;
}

void key_set_warn(const struct key_set *set)
{
    if (set->overflowed) {
        (void)fprintf(stderr,
                      "shoal: the tool remembers %zu keys; later keys that the file repeats were "
                      "counted again\n",
                      set->count);
    }
}

void key_set_fini(struct key_set *set)
{
    mem_free(set->hashes);
}

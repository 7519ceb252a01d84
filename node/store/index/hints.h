/* SPDX-License-Identifier: Apache-2.0
 *
 * The keys and targets of this store's hints. They are in memory, so that delivery finds an owner's
 * hints without reading the log. */
#pragma once

#include "node/store/store.h"

struct hint {
    uint64_t sequence;
    uint64_t position;
    uint32_t size; /* of the record in the log */
    uint32_t next; /* the next slot in the hash chain, plus one; 0: none */
    uint16_t partition, key_size;
    uint8_t bucket_size, target_count;
    uint64_t targets[STORE_TARGETS_MAX];
    uint8_t *name; /* the bucket, then the key */
};

struct hint_target {
    uint64_t target, count;
};

struct store_hints {    /* all zeroes: none */
    struct hint *slots; /* an array without gaps */
    uint32_t count, capacity;
    /* The hash table, by position. Each element is the index of a chain's first slot, plus one. */
    uint32_t *heads;
    unsigned head_bits;
    uint64_t bytes;      /* the size of the hints' records, plus that of their keys in memory */
    uint64_t name_bytes; /* the size of all their buckets and keys */
    unsigned target_count, target_capacity;
    struct hint_target *targets; /* owners that have hints here */
};

void store_hints_fini(struct store_hints *hints);

/* Returns the key's hint, or NULL. */
struct hint *store_hints_find(const struct store_hints *hints, const struct store_key *key);

struct hint *store_hints_find_sequence(const struct store_hints *hints, uint64_t position,
                                       uint64_t sequence);

/* Returns how much a hint adds to `bytes` in struct store_hints, if its record has this size. */
uint64_t store_hints_cost(const struct store_record *record, uint64_t size);

/* Adds the hint, or replaces the one with the same key. `size` is the size of its record in the
 * log. */
void store_hints_set(struct store_hints *hints, const struct store_record *record,
                     uint64_t sequence, uint64_t size);
void store_hints_remove_sequence(struct store_hints *hints, uint64_t position, uint64_t sequence);

/* Returns an estimate of the memory that the hints take. */
uint64_t store_hints_memory(const struct store_hints *hints);
/* Counts the hints for the node `target`, or all hints if `target` is 0. */
uint64_t store_hints_for(const struct store_hints *hints, uint64_t target);
/* As store_hints_next (store.h). */
bool store_hints_walk(const struct store_hints *hints, const struct store_target *target,
                      uint64_t *cursor, struct store_record *ret_record);

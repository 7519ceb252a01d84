/* SPDX-License-Identifier: Apache-2.0
 *
 * A map from non-zero numbers to pointers: links, clients, reads under way. Open addressing with
 * linear probing and backward-shift deletion (Knuth 6.4, algorithm R). */
#pragma once

#include "proto/base/base.h"

struct map_entry {
    uint64_t key; /* 0: empty */
    void *value;
};

struct map {                  /* all zeroes: empty */
    unsigned count, capacity; /* capacity is a power of two */
    struct map_entry *at;
};

/* For numbers that can be 0, such as ring positions. 0 shares the key of 1. */
static inline uint64_t map_key(uint64_t number)
{
    return number ? number : 1;
}

void *map_get(const struct map *map, uint64_t key); /* NULL: not in it */
void map_set(struct map *map, uint64_t key, void *value);
void *map_remove(struct map *map, uint64_t key);         /* what was there, or NULL */
void *map_next(const struct map *map, unsigned *cursor); /* for MAP_FOR_EACH; NULL: the end */
void map_fini(struct map *map);
void map_free_values(struct map *map); /* frees each value, and then the map */

/* Visits every value once while nothing changes. A removal may make it skip another entry. */
#define MAP_FOR_EACH(type, name, map)                                                              \
    for (unsigned name##_cursor = 0; name##_cursor != UINT32_MAX; name##_cursor = UINT32_MAX)      \
        for (type * name; (name = map_next(map, &name##_cursor));) /* NOLINT(bugprone-macro-*) */

/* For a map whose values are counts or indexes in place of pointers. A missing key has the value 0,
 * so 0 cannot be stored. Any key is allowed, as with map_key. */
static inline uint32_t map_get_number(const struct map *map, uint64_t key)
{
    return (uint32_t)(uintptr_t)map_get(map, map_key(key));
}

static inline void map_set_number(struct map *map, uint64_t key, uint32_t number)
{
    map_set(map, map_key(key), (void *)(uintptr_t)number); /* NOLINT(performance-no-int-to-ptr) */
}

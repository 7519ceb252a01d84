/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/map.h"

#include "proto/base/memory.h"

enum { CAPACITY_MIN = 16 };

static unsigned home(const struct map *map, uint64_t key)
{
    return (unsigned)((key * UINT64_C(0x9e3779b97f4a7c15)) >> 32) & (map->capacity - 1);
}

static unsigned probe(const struct map *map, uint64_t key)
{
    unsigned at = home(map, key);

    while (map->at[at].key != 0 && map->at[at].key != key)
        at = (at + 1) & (map->capacity - 1);
    return at;
}

void *map_get(const struct map *map, uint64_t key)
{
    return map->count && key ? map->at[probe(map, key)].value : NULL;
}

static void grow_map(struct map *map)
{
    struct map old = *map;

    assert((old.capacity & (old.capacity - 1)) == 0);
    map->capacity = MAX(CAPACITY_MIN, old.capacity * 2);
    map->at = mem_alloc(map->capacity * sizeof(*map->at));
    for (unsigned i = 0; i < old.capacity; i++)
        if (old.at[i].key)
            map->at[probe(map, old.at[i].key)] = old.at[i];
    mem_free(old.at);
}

void map_set(struct map *map, uint64_t key, void *value)
{
    unsigned at;

    assert(key != 0);
    assert(value != NULL);
    if ((map->count + 1) * 4 > map->capacity * 3)
        grow_map(map);
    at = probe(map, key);
    map->count += map->at[at].key == 0;
    map->at[at] = (struct map_entry){.key = key, .value = value};
}

void *map_remove(struct map *map, uint64_t key)
{
    unsigned mask = map->capacity - 1;
    unsigned hole, at;
    void *value;

    if (map->count == 0 || key == 0)
        return NULL;
    hole = probe(map, key);
    value = map->at[hole].value;
    if (!value)
        return NULL;
    for (at = (hole + 1) & mask; map->at[at].key; at = (at + 1) & mask) {
        unsigned distance = (at - home(map, map->at[at].key)) & mask;

        /* In the hole, this entry would lie before its home slot, where lookups start. */
        if (distance < ((at - hole) & mask))
            continue;
        map->at[hole] = map->at[at];
        hole = at;
    }
    assert(map->count > 0);
    map->at[hole] = (struct map_entry){0};
    map->count--;
    return value;
}

void *map_next(const struct map *map, unsigned *cursor)
{
    assert(*cursor <= map->capacity);
    while (*cursor < map->capacity && !map->at[*cursor].key)
        ++*cursor;
    return *cursor < map->capacity ? map->at[(*cursor)++].value : NULL;
}

void map_fini(struct map *map)
{
    mem_free(map->at);
    *map = (struct map){0};
}

void map_free_values(struct map *map)
{
    MAP_FOR_EACH (void, value, map)
        mem_free(value);
    map_fini(map);
}

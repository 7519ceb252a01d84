/* SPDX-License-Identifier: Apache-2.0 */
#include "deploy/tool/backup/numbers.h"

#include "proto/base/memory.h"

static size_t slot_of(const struct number_table *table, uint64_t key)
{
    size_t slot = (size_t)(key * UINT64_C(0x9e3779b97f4a7c15) >> 32) & (table->capacity - 1);

    while (table->numbers[slot] != 0 && table->keys[slot] != key)
        slot = (slot + 1) & (table->capacity - 1);
    return slot;
}

uint32_t number_table_get(const struct number_table *table, uint64_t key)
{
    return table->count > 0 ? table->numbers[slot_of(table, key)] : 0;
}

static void put(struct number_table *table, uint64_t key, uint32_t number)
{
    const size_t slot = slot_of(table, key);

    table->count += table->numbers[slot] == 0;
    table->keys[slot] = key;
    table->numbers[slot] = number;
}

void number_table_set(struct number_table *table, uint64_t key, uint32_t number)
{
    assert(number != 0);
    if (table->count >= table->capacity / 8 * 7) {
        struct number_table larger = {.capacity = MAX(table->capacity * 2, (size_t)64)};

        larger.keys = mem_alloc(larger.capacity * sizeof(*larger.keys));
        larger.numbers = mem_alloc(larger.capacity * sizeof(*larger.numbers));
        for (size_t i = 0; i < table->capacity; i++)
            if (table->numbers[i] != 0)
                put(&larger, table->keys[i], table->numbers[i]);
        number_table_fini(table);
        *table = larger;
    }
    put(table, key, number);
}

void number_table_fini(struct number_table *table)
{
    mem_free(table->keys);
    mem_free(table->numbers);
    *table = (struct number_table){0};
}

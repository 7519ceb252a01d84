/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/index/index.h"
#include "proto/base/memory.h"
#include "proto/base/prng.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { MODEL = 3000, CROWD = 50000 };

struct model {
    unsigned count;
    struct entry at[MODEL];
};

static struct entry *model_find(struct model *model, uint64_t position, bool kept, uint32_t fp)
{
    for (unsigned i = 0; i < model->count; i++) {
        struct entry *entry = &model->at[i];

        if (entry->position == position && entry->fingerprint == fp &&
            ((entry->flags & ENTRY_HINT) != 0) == kept)
            return entry;
    }
    return NULL;
}

static void assert_same(const struct store_index *index, struct model *model)
{
    struct index_cursor cursor = {0};
    const struct entry *entry;
    uint64_t last = 0, count = 0;

    while ((entry = store_index_next(index, &cursor)) != NULL) {
        const struct entry *expected =
            model_find(model, entry->position, entry->flags & ENTRY_HINT, entry->fingerprint);

        assert_true(entry->position >= last);
        last = entry->position;
        assert_non_null(expected);
        assert_memory_equal(entry, expected, sizeof(*entry));
        count++;
    }
    assert_int_equal(count, model->count);
    assert_int_equal(index->count, model->count);
}

/* `spread`: how many different positions; few make many collisions. */
static void run(uint64_t seed, uint64_t spread, uint64_t scale)
{
    struct store_index *index = mem_alloc(sizeof(*index));
    struct model *model = mem_alloc(sizeof(*model));
    struct prng prng = {.state = seed};

    for (unsigned i = 0; i < 6000; i++) {
        uint64_t position = prng_below(&prng, spread) * scale;
        uint32_t fingerprint = (uint32_t)prng_below(&prng, 4) + 1;
        bool kept = prng_chance(&prng, 500000);
        struct entry *found = store_index_find(index, position, kept, fingerprint);
        struct entry *expected = model_find(model, position, kept, fingerprint);

        assert_int_equal(found != NULL, expected != NULL);
        if (found && expected && prng_chance(&prng, 600000)) {
            assert_ptr_equal(
                store_index_find_at(index, position, expected->segment, expected->offset), found);
            store_index_remove(index, found);
            *expected = model->at[--model->count];
        } else if (!found && model->count < MODEL) {
            struct entry entry = {.position = position,
                                  .fingerprint = fingerprint,
                                  .segment = i + 1,
                                  .offset = i * 8,
                                  .sizes = 48};

            entry.flags = kept ? ENTRY_HINT : 0;
            model->at[model->count++] = entry;
            store_index_add(index, &entry);
        }
        if (i % 500 == 0)
            assert_same(index, model);
    }
    assert_same(index, model);
    store_index_fini(index);
    mem_free(model);
    mem_free(index);
}

static void test_agrees_with_a_list_in_the_order_of_the_ring(void **)
{
    run(1, 1500, UINT64_MAX / 1500);          /* all over the ring */
    run(2, 1500, 1);                          /* in one home */
    run(3, 3, UINT64_C(1) << 61);             /* on three positions */
    run(4, 1500, (UINT64_C(1) << 52) / 1500); /* in one shard */
}

static void test_crowded_ends_of_a_shard_hold(void **)
{
    struct store_index *index = mem_alloc(sizeof(*index));

    for (uint32_t i = 0; i < 5000; i++) {
        struct entry entry = {
            .position = UINT64_MAX, .fingerprint = i, .segment = 1, .offset = i, .sizes = 8};

        store_index_add(index, &entry);
    }
    for (uint32_t i = 0; i < 5000; i++) {
        struct entry *entry = store_index_find(index, UINT64_MAX, false, i);

        assert_non_null(entry);
        assert_int_equal(entry->offset, i);
        if (i % 2)
            store_index_remove(index, entry);
    }
    assert_int_equal(index->count, 2500);
    store_index_fini(index);
    mem_free(index);
}

/* Clients know the ring's seed, and can search for keys that lie close together. */
static void test_keys_that_were_chosen_to_crowd_take_no_time(void **)
{
    struct store_index *index = mem_alloc(sizeof(*index));
    const uint64_t apart = (UINT64_C(1) << 40) / CROWD;

    for (uint32_t i = 1; i <= CROWD; i++) {
        struct entry entry = {.position = i * apart, .fingerprint = i, .segment = 1, .sizes = 8};

        store_index_add(index, &entry);
    }
    for (uint32_t i = 1; i <= CROWD; i++)
        assert_non_null(store_index_find(index, i * apart, false, i));
    store_index_fini(index);
    mem_free(index);
}

static void test_a_crowd_at_the_end_is_loaded_without_moving_it_each_time(void **)
{
    enum { KEYS = 10000 };
    struct store_index *index = mem_alloc(sizeof(*index));
    uintptr_t last = 0;
    unsigned moves = 0;

    store_index_reserve(index, INDEX_SHARDS - 1, KEYS, KEYS);
    for (uint32_t i = 0; i < KEYS; i++) {
        const uintptr_t added = (uintptr_t)store_index_add(
            index, &(struct entry){.position = UINT64_MAX - KEYS + i, .sizes = 8});

        moves += added != last + sizeof(struct entry);
        last = added;
    }
    assert_in_range(moves, 1, KEYS / 8);
    store_index_fini(index);
    mem_free(index);
}

static void test_a_walk_that_removes_entries_misses_none(void **)
{
    struct store_index *index = mem_alloc(sizeof(*index));
    struct index_cursor cursor = {0};
    struct prng prng = {.state = 6};

    for (uint32_t i = 0; i < MODEL; i++) {
        store_index_add(
            index,
            &(struct entry){.position = prng_next(&prng) >> 8, .fingerprint = i, .sizes = 8});
    }
    for (struct entry *entry; (entry = store_index_next(index, &cursor));) {
        if (entry->fingerprint % 2) {
            store_index_remove(index, entry);
            store_index_step_back(&cursor);
        }
    }
    prng.state = 6;
    for (uint32_t i = 0; i < MODEL; i++)
        assert_int_equal(store_index_find(index, prng_next(&prng) >> 8, false, i) == NULL, i % 2);
    store_index_fini(index);
    mem_free(index);
}

/* Of every `part` parts of the ring one has keys, as with so many loops. */
static void grow(uint64_t seed, unsigned part, bool reserved)
{
    enum { KEYS = 200000, PARTS = 1024 };
    struct store_index *index = mem_alloc(sizeof(*index));
    struct prng prng = {.state = seed};
    struct index_cursor cursor = {0};
    const struct entry *entry;
    uint64_t last = 0, count = 0;

    for (unsigned i = 0; reserved && i < INDEX_SHARDS; i++) {
        if (i * PARTS / INDEX_SHARDS % part == 0)
            store_index_reserve(index, i, 20, 20 * INDEX_SHARDS / part);
    }
    for (uint32_t i = 1; i <= KEYS; i++) {
        uint64_t at = prng_below(&prng, PARTS / part) * part * (UINT64_MAX / PARTS + 1) +
                      prng_below(&prng, UINT64_MAX / PARTS);

        store_index_add(
            index, &(struct entry){.position = at, .fingerprint = i, .segment = i, .sizes = 8});
        if (i % 5 == 0) /* one in five stays for a moment only */
            store_index_remove(index, store_index_find(index, at, false, i));
    }
    prng.state = seed;
    for (uint32_t i = 1; i <= KEYS; i++) {
        uint64_t at = prng_below(&prng, PARTS / part) * part * (UINT64_MAX / PARTS + 1) +
                      prng_below(&prng, UINT64_MAX / PARTS);

        entry = store_index_find(index, at, false, i);
        assert_int_equal(entry != NULL, i % 5 != 0);
        assert_true(!entry || entry->segment == i);
    }
    while ((entry = store_index_next(index, &cursor)) != NULL) {
        assert_true(entry->position >= last);
        last = entry->position;
        count++;
    }
    assert_int_equal(count, KEYS / 5 * 4);
    assert_int_equal(index->count, count);
    store_index_fini(index);
    mem_free(index);
}

static void test_every_entry_moves_to_larger_tables(void **)
{
    grow(1, 1, false);
    grow(2, 4, false);
    grow(3, 1, true);
    grow(4, 2, true);
}

static void test_a_key_costs_at_most_59_bytes(void **)
{
    struct store_index *index = mem_alloc(sizeof(*index));
    struct prng prng = {.state = 5};

    for (uint32_t i = 1; i <= 500000; i++) {
        store_index_add(index, &(struct entry){.position = prng_next(&prng), .sizes = 48});
        if (i >= 150000 && i % 10000 == 0)
            assert_in_range(index->slots * sizeof(struct entry) * 100 / index->count, 4400,
                            4400 * 4 / 3);
    }
    store_index_fini(index);
    mem_free(index);
}

/* With the slots that shards have outgrown, and what malloc adds to each array. */
static uint64_t memory_of(const struct store_index *index)
{
    uint64_t bytes =
        sizeof(*index) + (index->slots + index->table.abandoned) * sizeof(struct entry);

    for (unsigned shard = 0; shard < INDEX_SHARDS; shard++)
        bytes += index->shards[shard].apart ? 16 : 0;
    return bytes;
}

static void test_replacing_keys_takes_no_more_memory(void **)
{
    static const uint64_t sizes[] = {50000, 66000, 80000, 90000, 200000};

    for (const uint64_t *keys = sizes; keys < sizes + ARRAY_SIZE(sizes); keys++) {
        struct store_index *index = mem_alloc(sizeof(*index));
        struct prng newest = {.state = 1}, oldest = newest;

        for (uint32_t i = 1; i <= 2 * *keys; i++) {
            if (i % 1000 == 0)
                assert_in_range(memory_of(index), 0, 60 * *keys - 1);
            store_index_add(index, &(struct entry){.position = prng_next(&newest), .sizes = 48});
            if (i > *keys)
                store_index_remove(index, store_index_find(index, prng_next(&oldest), false, 0));
        }
        store_index_fini(index);
        mem_free(index);
    }
}

static void test_fingerprints_differ_between_stores(void **)
{
    struct bytes bucket = bytes_of_string("b"), key = bytes_of_string("k");

    assert_int_not_equal(store_index_fingerprint(1, bucket, key),
                         store_index_fingerprint(2, bucket, key));
    assert_int_not_equal(store_index_fingerprint(1, bucket, key),
                         store_index_fingerprint(1, key, bucket));
}

static void test_a_crowded_shard_maps_memory_for_its_own_keys_only(void **)
{
    enum { KEYS = 70000 };

    for (unsigned loaded = 0; loaded < 2; loaded++) {
        struct store_index *index = mem_alloc(sizeof(*index));
        struct prng prng = {.state = 1};

        for (unsigned i = 0; loaded && i < INDEX_SHARDS; i++)
            store_index_reserve(index, i, i == 0 ? KEYS : 1, KEYS + INDEX_SHARDS);
        for (unsigned i = 0; i < KEYS; i++) {
            uint64_t position = prng_below(&prng, UINT64_MAX >> INDEX_SHARD_BITS);

            store_index_add(index, &(struct entry){.position = position, .sizes = 8});
        }
        assert_in_range(index->table.slots, KEYS, 5 * KEYS);
        assert_in_range(index->slots, KEYS, 5 * KEYS);
        store_index_fini(index);
        mem_free(index);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_agrees_with_a_list_in_the_order_of_the_ring),
        cmocka_unit_test(test_crowded_ends_of_a_shard_hold),
        cmocka_unit_test(test_keys_that_were_chosen_to_crowd_take_no_time),
        cmocka_unit_test(test_a_crowded_shard_maps_memory_for_its_own_keys_only),
        cmocka_unit_test(test_a_crowd_at_the_end_is_loaded_without_moving_it_each_time),
        cmocka_unit_test(test_a_walk_that_removes_entries_misses_none),
        cmocka_unit_test(test_every_entry_moves_to_larger_tables),
        cmocka_unit_test(test_a_key_costs_at_most_59_bytes),
        cmocka_unit_test(test_replacing_keys_takes_no_more_memory),
        cmocka_unit_test(test_fingerprints_differ_between_stores),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

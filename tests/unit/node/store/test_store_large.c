/* SPDX-License-Identifier: Apache-2.0
 *
 * A store that is larger than its memory: reordering, the scrub's deadline, and shrinking. */
#include "node/store/private.h"
#include "proto/base/memory.h"
#include "tests/unit/support/store_rig.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum {
    MIB = 1 << 20,
    SEGMENT = 4 * MIB,
    KEYS = 16000,
    VALUE = 1000,
    CACHE_BLOCKS = 48,
    TICK_MS = 50,
    STEP = 32 << 10, /* of compaction under load */
    DAY_MS = 24 * 3600 * 1000,
};

static struct rig rig;

static struct {
    unsigned keys;
    unsigned turns_per_ms; /* how fast the machine is */
    uint64_t turn_max;     /* the most that compaction has read and copied in a turn under load */
} world;

static int setup(void **)
{
    rig_init(&rig, SEGMENT);
    rig.options.checkpoint_bytes = 0;
    rig.options.memory_bytes = UINT64_C(4) * MIB;
    rig.options.memory.buffer = MIB;
    rig.options.reorder = true;
    world = (typeof(world)){.turns_per_ms = 16};
    return 0;
}

static int teardown(void **)
{
    rig_fini(&rig);
    return 0;
}

static void put_at(uint64_t position, size_t size)
{
    static const uint8_t value[64 << 10];
    const struct store_record record = {.key = {.position = position,
                                                .bucket = bytes_of_string("b"),
                                                .key = bytes_of(&position, sizeof(position))},
                                        .object = bytes_of(value, size)};
    uint64_t write;

    assert_int_equal(store_put(rig.store, &record, &write), 0);
}

static void turn(bool loaded)
{
    const uint64_t before = rig.store->compaction.spent;

    store_turn_begin(rig.store, rig.now_ms, loaded);
    rig_turn(&rig);
    if (loaded)
        world.turn_max = MAX(world.turn_max, rig.store->compaction.spent - before);
}

/* Lets time pass, while new keys arrive at a steady rate. */
static void run(unsigned ms, unsigned puts_per_ms, size_t size)
{
    for (unsigned passed = 0; passed < ms; passed++) {
        unsigned turns = 0;

        if (++rig.now_ms % TICK_MS == 0)
            rig_pass(&rig, 0);
        for (unsigned i = 0; i < puts_per_ms; i++)
            put_at(prng_mix(++world.keys), size);
        do
            turn(puts_per_ms > 0);
        while (++turns < world.turns_per_ms && store_has_work(rig.store));
        rig_sync(&rig);
    }
}

static void rest(void)
{
    run(15000, 0, 0);
}

/* Far too fast for any reordering. */
static void load(void)
{
    run(KEYS / 100, 100, VALUE);
}

static void restart(void)
{
    rig_stop(&rig);
    rig.options.scrub = rig_status(&rig).scrub;
    rig_end(&rig, RIG_KILL);
    rig_open(&rig);
}

/* Whether the block had to be read. The cache forgets the block that it has read first. */
static bool misses(uint64_t cache[static CACHE_BLOCKS], unsigned *next, uint64_t block)
{
    for (unsigned i = 0; i < CACHE_BLOCKS; i++)
        if (cache[i] == block)
            return false;
    cache[(*next)++ % CACHE_BLOCKS] = block;
    return true;
}

/* Reads all records in ring order, and counts the reads that a disk with a small cache would get.
 */
static unsigned count_disk_reads(void)
{
    uint64_t cache[CACHE_BLOCKS] = {0};
    struct index_cursor cursor = {0};
    unsigned reads = 0, next = 0, keys = 0;

    for (const struct entry *entry; (entry = store_index_next(&rig.store->index, &cursor));
         keys++) {
        const struct store_key key = {
            .position = entry->position, .fingerprint = entry->fingerprint, .nameless = true};
        const int outcome = store_read(rig.store, &key, 1, &rig.effects, &rig.record);
        const struct effect *read = rig.effects.at;

        if (outcome == 0)
            continue;
        assert_int_equal(outcome, STORE_E_PENDING);
        reads += !read->in_order ||
                 misses(cache, &next, read->file << 32 | read->offset / DISK_BLOCK_SIZE);
        rig_turn_again(&rig);
        assert_int_equal(rig.outcome, 0);
    }
    assert_int_equal(keys, world.keys);
    return reads;
}

static void assert_reads(unsigned least, unsigned most)
{
    const unsigned reads = count_disk_reads();

    assert_in_range(reads, least, most);
    assert_in_range(rig_status(&rig).ring_reads, reads / 2, reads * 2);
}

static void switch_on(void)
{
    struct store_options options = rig.store->options;

    options.reorder = rig.options.reorder = true;
    store_set_limits(rig.store, &options);
}

static void test_an_old_store_is_reordered_once(void **)
{
    rig.options.reorder = false;
    rig_open(&rig);
    load();
    rest();
    assert_int_equal(rig_status(&rig).compactions, 0);
    assert_reads(KEYS * 9 / 10, KEYS);

    rig.log_bytes_read = 0;
    restart();
    rest();
    assert_in_range(rig.log_bytes_read, 0, SEGMENT / 4);
    assert_true(rig_status(&rig).scattered_bytes > rig_status(&rig).live_bytes * 9 / 10);
    switch_on();
    rest();
    assert_in_range(rig_status(&rig).reordered_bytes, 1, rig_status(&rig).live_bytes);
    assert_int_equal(rig_status(&rig).scattered_bytes, 0);
    assert_reads(1, KEYS / 20);

    restart();
    rest();
    assert_int_equal(rig_status(&rig).reordered_bytes, 0);
    assert_reads(1, KEYS / 20);
}

/* The puts end after a third of the third segment. */
static void test_copies_do_not_join_the_last_puts_and_are_not_copied_again(void **)
{
    rig.options.memory.buffer = SEGMENT / 2;
    rig_open(&rig);
    run(88, 100, VALUE);
    rest();
    assert_int_equal(rig_status(&rig).scattered_bytes, 0);
    assert_in_range(rig.store->compaction.copied, 1, rig_status(&rig).live_bytes * 101 / 100);
}

/* The last copies of each pause lie in the segment that takes the next burst. */
static void test_pauses_between_bursts_do_not_copy_the_same_records_again(void **state)
{
    enum { LARGE = 40000, BURSTS = 24 };
    static const unsigned burst_keys[] = {300, 700, 1500};

    for (unsigned i = 0; i < ARRAY_SIZE(burst_keys); i++) {
        uint64_t before, put, copied;

        (void)teardown(state);
        (void)setup(state);
        rig_open(&rig);
        run(SEGMENT / LARGE * 2 - 2, 1, LARGE); /* these exceed the memory, and stay as they are */
        restart();
        before = rig_status(&rig).live_bytes;
        for (unsigned burst = 0; burst < BURSTS; burst++) {
            run(burst_keys[i] / 100, 100, VALUE);
            run(12000, 0, 0);
        }
        put = rig_status(&rig).live_bytes - before;
        copied = rig.store->compaction.copied;
        assert_in_range(copied, put / 2, put * 3 / 2);
        assert_in_range(rig_status(&rig).reordered_bytes, copied * 98 / 100, copied);
        assert_in_range(rig_status(&rig).scattered_bytes, 0, SEGMENT);
    }
}

static void test_a_small_buffer_does_not_make_more_runs_than_the_cache_can_follow(void **)
{
    rig.options.memory.buffer = MIB / 8;
    rig_open(&rig);
    load();
    rest();
    assert_reads(1, KEYS / 20);
}

/* The oldest segment stays, so the removals must be copied. */
static void test_removed_keys_stay_removed(void **)
{
    enum { LARGE = 40000, OLD_KEYS = SEGMENT / LARGE };
    struct merkle_item item;
    uint64_t write;

    rig.options.checkpoint_bytes = UINT64_MAX;
    rig_open(&rig);
    run(OLD_KEYS + 2, 1, LARGE);
    assert_int_equal(store_merkle_source(rig.store).items(
                         rig.store, (struct merkle_range){prng_mix(1), 64}, &item, 1),
                     1);
    assert_int_equal(store_erase_items(rig.store, &item, 1, &write), 0);
    load();
    rest();
    assert_true(rig_has_file(&rig, 1) && !rig_has_file(&rig, 2));
    restart();
    assert_int_equal(rig_status(&rig).keys, world.keys - 1);
}

static void test_a_store_that_fits_is_not_rewritten(void **)
{
    rig.options.memory_bytes = UINT64_C(20) * MIB;
    rig_open(&rig);
    load();
    rest();
    assert_int_equal(rig_status(&rig).compactions, 0);
    assert_int_equal(rig_status(&rig).scattered_bytes + rig_status(&rig).ring_reads, 0);
}

static void test_large_records_and_those_of_a_refill_are_not_rewritten(void **)
{
    enum { PORTION = 1024 };

    rig_open(&rig);
    /* The sender answers with the cached records of a portion first. */
    for (unsigned i = 0; i < KEYS; i++) {
        const unsigned at = i % PORTION * 2, key = i - i % PORTION + at % PORTION + at / PORTION;

        put_at(UINT64_MAX / (KEYS + PORTION) * key, VALUE);
        if (i % 100 == 0)
            run(1, 0, 0);
    }
    rest();
    run(300, 1, 40000);
    rest();
    assert_int_equal(rig_status(&rig).reordered_bytes, 0);
    assert_int_equal(rig_status(&rig).scattered_bytes, 0);
}

static void test_it_keeps_ahead_of_a_steady_load_in_small_steps(void **)
{
    struct store_status status;

    rig.options.memory.buffer = SEGMENT / 2;
    rig_open(&rig);
    run(20000, 2, VALUE);
    status = rig_status(&rig);
    assert_in_range(status.scattered_bytes, 0, 2 * SEGMENT);
    assert_in_range(status.reordered_bytes, status.live_bytes / 2, status.live_bytes * 9 / 8);
    assert_in_range(world.turn_max, STEP, 2 * STEP);
    rest();
    assert_reads(1, world.keys / 20);
}

/* Its copies would be mixed with so many puts that they would have to be reordered again. */
static void test_it_waits_while_it_cannot_keep_ahead_of_the_puts(void **)
{
    world.turns_per_ms = 1;
    rig_open(&rig);
    run(8000, 4, VALUE);
    assert_in_range(rig_status(&rig).reordered_bytes, 1, SEGMENT);
    rest();
    assert_reads(1, world.keys / 20);
}

static void test_it_waits_for_free_space(void **)
{
    rig.options.disk_free_min = UINT64_C(100) * MIB;
    rig_open(&rig);
    store_set_space(rig.store, UINT64_C(135) * MIB, UINT64_C(200) * MIB);
    load();
    store_set_space(rig.store, UINT64_C(135) * MIB, UINT64_C(200) * MIB);
    rest();
    /* There is room only for the last few puts, and not for a whole segment. */
    assert_in_range(rig_status(&rig).reordered_bytes, 0, SEGMENT / 8);
    store_set_space(rig.store, UINT64_C(150) * MIB, UINT64_C(200) * MIB);
    rest();
    assert_int_equal(rig_status(&rig).scattered_bytes, 0);
}

static void test_a_store_that_has_handed_over_a_quarter_shrinks(void **)
{
    struct merkle_item item;

    rig.options.memory_bytes = 0;
    rig_open(&rig);
    load();
    for (unsigned key = 1; key <= KEYS; key += 4) {
        const struct merkle_range range = {prng_mix(key), 64};
        uint64_t write;

        assert_int_equal(store_merkle_source(rig.store).items(rig.store, range, &item, 1), 1);
        assert_int_equal(store_erase_items(rig.store, &item, 1, &write), 0);
    }
    rest();
    assert_true(rig_status(&rig).log_bytes > rig_status(&rig).live_bytes * 5 / 4);
    store_shrink(rig.store);
    rest();
    assert_true(rig_status(&rig).log_bytes < rig_status(&rig).live_bytes * 9 / 8);
}

/* Returns how many bytes it has read. The steps are long, so that a small log stands for a large
 * one.
 */
static uint64_t scrub_for(uint64_t ms)
{
    enum { STEP_MS = DAY_MS / 500 };
    const uint64_t before = rig.log_bytes_read;

    for (uint64_t passed = 0; passed < ms; passed += STEP_MS) {
        (void)rig_scrub_step(&rig, 1024);
        rig_pass(&rig, STEP_MS);
    }
    return rig.log_bytes_read - before;
}

static void test_the_scrub_ends_a_pass_in_every_week_whatever_the_restarts(void **)
{
    rig.options.memory_bytes = 0;
    rig.options.segment_bytes = MIB / 2;
    rig_open(&rig);
    load();
    for (unsigned day = 0; day < 20; day++) {
        const uint64_t read = scrub_for(DAY_MS);

        assert_in_range(read, 0, rig_status(&rig).log_bytes / 2);
        assert_in_range(rig.now_ms - rig_status(&rig).scrub.ended_wall_ms, 0, UINT64_C(7) * DAY_MS);
        if (day < 10)
            restart();
    }
}

/* Damage may have happened anywhere while the node was down. */
static void test_a_whole_pass_follows_the_one_that_a_start_has_resumed(void **)
{
    uint64_t log_bytes, left;

    rig.options.memory_bytes = 0;
    rig_open(&rig);
    load();
    log_bytes = rig_status(&rig).log_bytes;
    left = log_bytes - scrub_for(UINT64_C(2) * DAY_MS);
    restart();
    rig.log_bytes_read = 0;
    rig_scrub(&rig, MIB);
    assert_in_range(rig.log_bytes_read, log_bytes + left, log_bytes + left + SEGMENT);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_an_old_store_is_reordered_once),
        TEST(test_copies_do_not_join_the_last_puts_and_are_not_copied_again),
        TEST(test_pauses_between_bursts_do_not_copy_the_same_records_again),
        TEST(test_a_small_buffer_does_not_make_more_runs_than_the_cache_can_follow),
        TEST(test_removed_keys_stay_removed),
        TEST(test_a_store_that_fits_is_not_rewritten),
        TEST(test_large_records_and_those_of_a_refill_are_not_rewritten),
        TEST(test_it_keeps_ahead_of_a_steady_load_in_small_steps),
        TEST(test_it_waits_while_it_cannot_keep_ahead_of_the_puts),
        TEST(test_it_waits_for_free_space),
        TEST(test_a_store_that_has_handed_over_a_quarter_shrinks),
        TEST(test_the_scrub_ends_a_pass_in_every_week_whatever_the_restarts),
        TEST(test_a_whole_pass_follows_the_one_that_a_start_has_resumed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The store under amounts of data: what it writes, and how large its log grows. */
#include "node/store/private.h"
#include "tests/unit/support/store_rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { KIB = 1 << 10, MIB = 1 << 20 };

static struct rig rig;

static void start(uint64_t segment_bytes)
{
    rig_init(&rig, segment_bytes);
    rig.options.checkpoint_bytes = 0; /* as in a node */
    rig_open(&rig);
}

static int teardown(void **)
{
    rig_fini(&rig);
    return 0;
}

static void restart(void)
{
    rig_end(&rig, RIG_KILL);
    rig_open(&rig);
    assert_false(rig_status(&rig).lost_keys);
}

/* Of more keys than the rig's model knows. */
static int put(unsigned key, size_t size)
{
    static const uint8_t object[64 * KIB];
    char name[16];
    const struct store_record record = {.key = rig_key(&rig, STORE_OWN, key, name),
                                        .object = bytes_of(object, size)};
    uint64_t write;

    return store_put(rig.store, &record, &write);
}

/* Their keys alone are larger than a record may be. */
static void stop_with_many_long_hints(unsigned crowd_bits)
{
    enum { HINTS = 50000 };
    static char name[KEY_SIZE_MAX];
    struct store_record record = {.key = {.space = STORE_HINT,
                                          .bucket = bytes_of(name, BUCKET_SIZE_MAX),
                                          .key = bytes_of(name, KEY_SIZE_MAX),
                                          .fingerprint = 1},
                                  .target_count = 4};
    struct prng prng = {.state = 1};
    uint64_t write;

    start(SEGMENT_SIZE_DEFAULT);
    for (unsigned i = 0; i < HINTS; i++) {
        record.key.position = prng_below(&prng, UINT64_MAX) >> crowd_bits;
        assert_int_equal(store_put(rig.store, &record, &write), 0);
    }
    assert_in_range(store_checkpoint_bytes(rig.store), 60 * MIB, 70 * MIB);
    rig_stop(&rig);
}

static void test_a_checkpoint_holds_many_hints_for_long_keys(void **)
{
    stop_with_many_long_hints(0);
    assert_int_equal(rig_status(&rig).checkpoints, 1);
}

static void test_a_shard_that_fits_no_record_costs_the_checkpoint_only(void **)
{
    stop_with_many_long_hints(INDEX_SHARD_BITS);
    assert_int_equal(rig_status(&rig).checkpoints, 0);
    assert_false(rig_status(&rig).failed);
}

static void test_a_put_writes_no_more_as_segments_become_many(void **)
{
    enum { KEYS = 2000 };

    start(4 * KIB);
    for (unsigned key = 0; key < KEYS; key++) {
        assert_int_equal(put(key, KIB), 0);
        rig_turn(&rig);
        rig_sync(&rig);
        assert_in_range(rig.store->writer.appended, 0, (key + 1) * KIB * 3 / 2);
    }
    restart();
    assert_int_equal(rig_status(&rig).keys, KEYS);
}

/* Returns the largest size of the log, in percent of what is live. */
static uint64_t overwrite(unsigned keys, size_t size, unsigned per_turn, unsigned per_sync)
{
    struct prng prng = {.state = 1};
    uint64_t largest = 0;

    for (unsigned i = 1; i <= 6 * keys; i++) {
        assert_int_equal(put(i <= keys ? i - 1 : (unsigned)prng_below(&prng, keys), size), 0);
        if (i % per_turn == 0)
            rig_turn(&rig);
        if (i % per_sync == 0)
            rig_sync(&rig);
        largest = MAX(largest, rig_status(&rig).log_bytes);
    }
    return largest * 100 / rig_status(&rig).live_bytes;
}

static void test_compaction_and_checkpoints_keep_up_though_syncs_are_rare(void **)
{
    start(64 * KIB);
    assert_in_range(overwrite(1000, 4 * KIB, 10, 80), 100, 300);
    assert_true(rig_status(&rig).checkpoints >= 8);
    restart();
    assert_int_equal(rig_status(&rig).keys, 1000);
}

static void test_compaction_keeps_up_though_turns_are_large(void **)
{
    start(MIB);
    assert_in_range(overwrite(200, 64 * KIB, 8, 8), 100, 300);
}

static void test_compaction_keeps_up_though_much_is_unsynced(void **)
{
    start(64 * KIB);
    rig.options.unsynced_bytes_max = 256 * KIB;
    restart();
    assert_in_range(overwrite(1000, 4 * KIB, 40, 40), 100, 400);
}

static void test_paced_compaction_keeps_up_though_turns_are_small(void **)
{
    start(256 * KIB);
    store_turn_begin(rig.store, rig.now_ms, true);
    assert_in_range(overwrite(4000, KIB, 1, 50), 100, 250);
}

static void test_compaction_in_little_memory_copies_a_segment_in_parts(void **)
{
    enum { KEYS = 3000, LIMIT = 256 * KIB };
    size_t most = 0;

    start(8 * MIB);
    store_limit_memory(rig.store, (struct store_memory_limits){.buffer = LIMIT});
    for (unsigned i = 0; i < 4 * KEYS; i++) /* every fourth record stays */
        assert_int_equal(put(i % 4 ? KEYS : i / 4, 2 * KIB), 0);
    for (unsigned i = 0; i < 1000; i++) {
        rig_turn(&rig);
        rig_sync(&rig);
        most = MAX(most, rig.store->compaction.held.size);
    }
    assert_in_range(most, LIMIT / 2, LIMIT + SCAN_READ_SIZE / 2);
    assert_in_range(rig_status(&rig).log_bytes, 6 * MIB, 14 * MIB);
    restart();
    assert_int_equal(rig_status(&rig).keys, KEYS + 1);
}

/* Returns the bytes that compaction has read. */
static uint64_t turns_under_load(unsigned turns, unsigned ms_each)
{
    const uint64_t before = rig.log_bytes_read;

    for (unsigned i = 0; i < turns; i++) {
        rig.now_ms += ms_each;
        store_turn_begin(rig.store, rig.now_ms, true);
        rig_turn(&rig);
    }
    return rig.log_bytes_read - before;
}

static void test_compaction_yields_to_requests_unless_the_disk_is_full(void **)
{
    start(4 * MIB);
    for (unsigned i = 0; i < 5000; i++)
        assert_int_equal(put(i % 100, KIB), 0);
    rig_turn(&rig);
    rig_sync(&rig);
    assert_in_range(turns_under_load(100, 0), 1, 32 * KIB);
    assert_false(store_has_work(rig.store));
    assert_int_equal(turns_under_load(100, 1), 800 * KIB);
    store_set_space(rig.store, 80 * MIB, 1000 * MIB);
    assert_true(store_has_work(rig.store));
    assert_int_equal(turns_under_load(8, 0), MIB);
}

static void test_compaction_skips_large_dead_values_and_keeps_all_others(void **)
{
    enum { KEYS = 40, LARGE = 60 * KIB };

    start(4 * MIB);
    for (unsigned key = 0; key < KEYS; key++) {
        assert_int_equal(rig_put(&rig, STORE_OWN, key, key % 8 ? 100 + key : LARGE + key), 0);
        for (unsigned dead = 0; dead < 2; dead++)
            assert_int_equal(rig_put(&rig, STORE_OWN, KEYS, LARGE + key), 0);
        if (key % 5 == 1)
            assert_int_equal(rig_erase(&rig, STORE_OWN, key), 0);
    }
    rig.log_bytes_read = 0;
    rig_settle(&rig, 1000);
    assert_int_equal(rig_status(&rig).compactions, 1);
    assert_in_range(rig.log_bytes_read, 4 * LARGE, MIB);
    assert_null(rig_check(&rig));
    restart();
    assert_null(rig_check_opened(&rig));
}

/* Returns the bytes that compaction reads for 320 KiB of puts, when so many segments are due. */
static uint64_t paced_reads(unsigned segments)
{
    start(4 * MIB);
    for (unsigned i = 0; i < segments * 4000; i++)
        assert_int_equal(put(i % 100, KIB), 0);
    rig_turn(&rig);
    rig_sync(&rig);
    (void)turns_under_load(2, 0);
    rig.log_bytes_read = 0;
    for (unsigned i = 0; i < 20; i++) {
        assert_int_equal(put(0, 16 * KIB), 0);
        (void)turns_under_load(1, 0);
    }
    return rig.log_bytes_read;
}

static void test_the_pace_of_compaction_rises_with_the_segments_that_are_due(void **state)
{
    assert_in_range(paced_reads(1), 900 * KIB, 1000 * KIB);
    (void)teardown(state);
    assert_in_range(paced_reads(3), 1500 * KIB, 1700 * KIB);
}

static void test_compaction_comes_to_rest_on_a_nearly_full_disk(void **)
{
    start(64 * KIB);
    for (unsigned key = 0; key < 35; key++)
        assert_int_equal(put(key, 8 * KIB), 0); /* seven fit: an eighth stays unused */
    assert_int_equal(put(0, 8), 0);
    store_set_space(rig.store, 80 * MIB, 1000 * MIB);
    rig_settle(&rig, 200);
    assert_int_equal(rig_status(&rig).compactions, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_teardown(name, teardown)
        TEST(test_a_checkpoint_holds_many_hints_for_long_keys),
        TEST(test_a_shard_that_fits_no_record_costs_the_checkpoint_only),
        TEST(test_a_put_writes_no_more_as_segments_become_many),
        TEST(test_compaction_and_checkpoints_keep_up_though_syncs_are_rare),
        TEST(test_compaction_keeps_up_though_turns_are_large),
        TEST(test_compaction_keeps_up_though_much_is_unsynced),
        TEST(test_paced_compaction_keeps_up_though_turns_are_small),
        TEST(test_compaction_in_little_memory_copies_a_segment_in_parts),
        TEST(test_compaction_yields_to_requests_unless_the_disk_is_full),
        TEST(test_compaction_skips_large_dead_values_and_keeps_all_others),
        TEST(test_the_pace_of_compaction_rises_with_the_segments_that_are_due),
        TEST(test_compaction_comes_to_rest_on_a_nearly_full_disk),
#undef TEST
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The store under amounts of data: what it writes, and how large its log grows. */
#include "node/store_state.h"
#include "tests/sim/store_rig.h"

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

static int teardown(void **state)
{
    (void)state;
    rig_fini(&rig);
    return 0;
}

static struct store_status status(void)
{
    struct store_status now;

    store_status(rig.store, &now);
    return now;
}

static void restart(void)
{
    rig_end(&rig, RIG_KILL);
    rig_open(&rig);
    assert_false(status().lost_keys);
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
    struct store_record record = {.key = {.space = STORE_KEPT,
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

static void test_a_checkpoint_holds_many_hints_for_long_keys(void **state)
{
    (void)state;
    stop_with_many_long_hints(0);
    assert_int_equal(status().checkpoints, 1);
}

static void test_a_shard_that_fits_no_record_costs_the_checkpoint_only(void **state)
{
    (void)state;
    stop_with_many_long_hints(INDEX_SHARD_BITS);
    assert_int_equal(status().checkpoints, 0);
    assert_false(status().failed);
}

static void test_a_put_writes_no_more_as_segments_become_many(void **state)
{
    enum { KEYS = 2000 };

    (void)state;
    start(4 * KIB);
    for (unsigned key = 0; key < KEYS; key++) {
        assert_int_equal(put(key, KIB), 0);
        rig_turn(&rig);
        rig_sync(&rig);
        assert_in_range(rig.store->writer.appended, 0, (key + 1) * KIB * 3 / 2);
    }
    restart();
    assert_int_equal(status().keys, KEYS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_teardown(name, teardown)
        TEST(test_a_checkpoint_holds_many_hints_for_long_keys),
        TEST(test_a_shard_that_fits_no_record_costs_the_checkpoint_only),
        TEST(test_a_put_writes_no_more_as_segments_become_many),
#undef TEST
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

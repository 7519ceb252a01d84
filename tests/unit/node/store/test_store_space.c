/* SPDX-License-Identifier: Apache-2.0
 *
 * The store on a disk without space. */
#include "node/replica/replica.h"
#include "node/store/private.h"
#include "tests/unit/support/store_rig.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SEGMENT = 4096, KEYS = 8, DISK = 100 * SEGMENT };

static struct rig rig;

static void start(unsigned loops)
{
    rig_init(&rig, SEGMENT);
    rig.options.loops = loops;
    rig.key_count = KEYS;
    rig.full = true;
    rig_open(&rig);
}

/* With compactions and checkpoints; stops when the store stalls. */
static void work(void)
{
    for (unsigned i = 0; i < 40 && !store_stalled(rig.store); i++) {
        assert_int_equal(rig_put(&rig, STORE_OWN, i < KEYS ? i : i % 3, 400), 0);
        rig_turn(&rig);
        if (i % 2)
            rig_sync(&rig);
    }
}

static void test_any_write_may_find_no_space_for_a_while(void **)
{
    bool stalled = true;

    for (unsigned run = 0; stalled; run++) {
        const unsigned crash = run % (RIG_CRASHES + 1);

        start(1);
        rig.fail_write = 1 + run / (RIG_CRASHES + 1);
        rig.fail_count = 3;
        work();
        stalled = store_stalled(rig.store);
        assert_true(stalled ||
                    (rig_status(&rig).compactions > 0 && rig_status(&rig).checkpoints > 0));
        for (unsigned i = 0; crash == RIG_CRASHES && i < rig.fail_count; i++)
            rig_pass(&rig, 500);
        rig.fail_write = 0;
        if (crash == RIG_CRASHES) { /* none: space has returned */
            work();
            assert_false(store_stalled(rig.store) || rig_status(&rig).failed);
            assert_null(rig_check(&rig));
        }
        rig_end(&rig, (enum rig_crash)(crash % RIG_CRASHES));
        rig_open(&rig);
        assert_null(rig_check_opened(&rig));
        rig_fini(&rig);
    }
}

static void test_a_stalled_store_shows_only_what_is_written(void **)
{
    uint32_t version;

    start(1);
    rig.fail_write = 2;
    work();
    assert_int_equal(rig_get(&rig, STORE_OWN, 0, &version), 0);
    assert_int_equal(rig_get(&rig, STORE_OWN, 1, &version), STORE_E_REFUSED);
    assert_int_equal(rig_put(&rig, STORE_OWN, 2, 4), STORE_E_FULL);
    assert_int_equal(rig_erase(&rig, STORE_OWN, 0), STORE_E_FULL);
    rig_pass(&rig, 500);
    assert_null(rig_check(&rig));
    rig_fini(&rig);
}

/* Each key but the first three is written once, so only compaction moves it afterwards. */
static void test_a_stalled_store_shows_the_records_that_compaction_was_copying(void **)
{
    bool stalled = true;
    uint32_t version;

    for (unsigned write = 2 * KEYS; stalled; write++) {
        start(1);
        rig.fail_write = write;
        rig.fail_count = 3;
        work();
        stalled = store_stalled(rig.store);
        for (unsigned key = 3; key < KEYS; key++)
            assert_int_equal(rig_get(&rig, STORE_OWN, key, &version), 0);
        rig_fini(&rig);
    }
}

static void test_a_setting_moves_all_limits_but_the_reserve(void **)
{
    struct store_options options = {
        .unsynced_bytes_max = DISK, .hint_bytes_max = DISK, .disk_free_min = 40 * SEGMENT};

    start(1);
    store_set_limits(rig.store, &options);
    store_set_space(rig.store, 50 * SEGMENT, DISK);
    assert_true(store_may_copy(rig.store));
    store_set_space(rig.store, 40 * SEGMENT, DISK);
    assert_false(store_may_copy(rig.store));
    assert_int_equal(store_space_limit(rig.store), SPACE_LIMIT_NONE);
    store_set_space(rig.store, 20 * SEGMENT, DISK);
    assert_int_equal(store_space_limit(rig.store), SPACE_LIMIT_CLIENT);
    store_set_space(rig.store, 4 * SEGMENT, DISK);
    assert_int_equal(store_space_limit(rig.store), SPACE_LIMIT_REPLICA);
    options.disk_free_min = 1;
    store_set_limits(rig.store, &options);
    assert_int_equal(store_space_limit(rig.store), SPACE_LIMIT_NONE);
    store_set_space(rig.store, 4 * SEGMENT - 1, DISK);
    assert_int_equal(store_space_limit(rig.store), SPACE_LIMIT_RESERVE);
    rig_fini(&rig);
}

static void test_the_reserve_is_for_all_loops(void **)
{
    start(8);
    store_set_space(rig.store, 11 * SEGMENT, DISK);
    assert_int_equal(store_space_limit(rig.store), SPACE_LIMIT_NONE);
    store_set_space(rig.store, 11 * SEGMENT - 1, DISK);
    assert_int_equal(store_space_limit(rig.store), SPACE_LIMIT_RESERVE);
    rig_fini(&rig);
}

static void test_compaction_copies_no_more_than_its_share_of_the_space(void **)
{
    start(8);
    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(rig_put(&rig, STORE_OWN, MIN(i, 1U), 1000), 0);
    store_set_space(rig.store, SEGMENT, DISK);
    rig_settle(&rig, 50);
    assert_int_equal(rig_status(&rig).compactions, 0);
    store_set_allocated(rig.store, SEGMENT);
    store_set_space(rig.store, 0, DISK);
    rig_settle(&rig, 50);
    assert_int_equal(rig_status(&rig).compactions, 1);
    rig_fini(&rig);
}

static void test_deletes_give_back_the_space_of_the_open_segment(void **)
{
    start(1);
    assert_int_equal(rig_put(&rig, STORE_OWN, 0, 3000), 0);
    assert_int_equal(rig_erase(&rig, STORE_OWN, 0), 0);
    rig_turn(&rig);
    store_set_space(rig.store, 3 * SEGMENT, DISK);
    rig_pass(&rig, 50);
    rig_settle(&rig, 50);
    assert_in_range(rig_status(&rig).log_bytes, 0, 1000);
    assert_null(rig_check(&rig));
    rig_fini(&rig);
}

static void test_a_store_that_refuses_puts_compacts_for_a_few_percent(void **)
{
    enum { LARGE = 1 << 16, RECORDS = 30 };
    uint64_t compactions;

    rig_init(&rig, LARGE);
    rig.key_count = 2 * RECORDS;
    rig_open(&rig);
    for (unsigned i = 0; i < 2 * RECORDS; i++)
        assert_int_equal(rig_put(&rig, STORE_OWN, i, LARGE / RECORDS), 0);
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(rig_erase(&rig, STORE_OWN, i), 0);
    store_set_space(rig.store, 110 * LARGE, 1000 * LARGE);
    rig_settle(&rig, 50);
    assert_int_equal(rig_status(&rig).compactions, 0);
    store_set_space(rig.store, 90 * LARGE, 1000 * LARGE);
    rig_settle(&rig, 50);
    compactions = rig_status(&rig).compactions;
    assert_in_range(compactions, 1, 3);
    store_set_space(rig.store, 90 * LARGE, 1000 * LARGE);
    rig_settle(&rig, 50);
    assert_int_equal(rig_status(&rig).compactions, compactions);
    rig_fini(&rig);
}

static void test_copies_count_before_the_disk_is_measured_again(void **)
{
    start(1);
    store_set_space(rig.store, DISK / 8 + 1000, DISK);
    assert_true(store_may_copy(rig.store));
    assert_int_equal(rig_put(&rig, STORE_OWN, 0, 1000), 0);
    assert_false(store_may_copy(rig.store));
    assert_int_equal(store_space_limit(rig.store), SPACE_LIMIT_NONE);
    rig_fini(&rig);
}

/* Reclaiming and anti-entropy both write records again, so they must follow the same rule. */
static void assert_rewriting(bool allowed)
{
    const struct replica replica = {.store = rig.store};

    assert_int_equal(store_may_rewrite(rig.store), allowed);
    assert_int_equal(store_has_room_to_reclaim(rig.store, 0), allowed);
    assert_int_equal(
        replica_may_fetch(&replica, &(struct replica_merge){0}, &(struct store_record){0}),
        allowed);
}

static void test_rewrites_wait_for_the_compaction_once_they_have_used_a_segment(void **)
{
    enum { RESERVE = 4 * SEGMENT };

    start(1);
    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(rig_put(&rig, STORE_OWN, MIN(i, 1U), 1000), 0);
    store_set_space(rig.store, RESERVE - SEGMENT - 1, DISK);
    assert_rewriting(true); /* Nothing is being freed, so waiting gains nothing. */
    for (unsigned turn = 0; turn < 50 && store_may_rewrite(rig.store); turn++)
        rig_settle(&rig, 1);
    assert_rewriting(false);
    store_set_space(rig.store, RESERVE - SEGMENT, DISK);
    assert_rewriting(true);
    store_set_space(rig.store, RESERVE - SEGMENT - 1, DISK);
    rig_settle(&rig, 50);
    assert_int_equal(rig_status(&rig).compactions, 1);
    assert_rewriting(true);
    rig_fini(&rig);
}

static void test_a_large_compaction_leaves_most_free_space_to_other_writes(void **)
{
    enum { FREE = 4 * SEGMENT, RECORDS = 60 };
    struct store_victims victims;

    rig_init(&rig, SEGMENT);
    rig.key_count = RECORDS;
    rig_open(&rig);
    for (unsigned i = 0; i < RECORDS; i++)
        assert_int_equal(rig_put(&rig, STORE_OWN, i, 800), 0);
    rig_settle(&rig, 50);
    for (unsigned i = 0; i < RECORDS; i += 2)
        assert_int_equal(rig_erase(&rig, STORE_OWN, i), 0);
    store_set_space(rig.store, FREE, DISK);
    store_victims_choose(rig.store, DISK, &victims);
    assert_in_range(victims.live, 1, FREE / 4);
    rig_fini(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_write_may_find_no_space_for_a_while),
        cmocka_unit_test(test_a_stalled_store_shows_only_what_is_written),
        cmocka_unit_test(test_a_stalled_store_shows_the_records_that_compaction_was_copying),
        cmocka_unit_test(test_the_reserve_is_for_all_loops),
        cmocka_unit_test(test_a_setting_moves_all_limits_but_the_reserve),
        cmocka_unit_test(test_compaction_copies_no_more_than_its_share_of_the_space),
        cmocka_unit_test(test_a_store_that_refuses_puts_compacts_for_a_few_percent),
        cmocka_unit_test(test_copies_count_before_the_disk_is_measured_again),
        cmocka_unit_test(test_deletes_give_back_the_space_of_the_open_segment),
        cmocka_unit_test(test_rewrites_wait_for_the_compaction_once_they_have_used_a_segment),
        cmocka_unit_test(test_a_large_compaction_leaves_most_free_space_to_other_writes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

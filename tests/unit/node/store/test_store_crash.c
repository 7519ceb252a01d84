/* SPDX-License-Identifier: Apache-2.0
 *
 * The store ends at every moment of a small run, fails at every write and sync of it, and lives
 * through long random ones. */
#include "tests/unit/support/store_rig.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum {
    SEGMENT = 4096,
    KEYS = 12,
    POWER_LOSSES = 4, /* different ones, at each moment */
};

static void assert_fine(const char *complaint, const char *when, uint64_t a, uint64_t b)
{
    if (complaint)
        fail_msg("%s, %llu, %llu: %s", when, (unsigned long long)a, (unsigned long long)b,
                 complaint);
}

/* Every kind of record, several chunks between two syncs, rolling over, compaction. */
static void run_script(struct rig *rig)
{
    for (unsigned i = 0; i < 60; i++) {
        (void)rig_put(rig, i % 3 == 2 ? STORE_HINT : STORE_OWN, i % KEYS, 40 + i * 7 % 250);
        if (i % 5 == 4)
            (void)rig_erase(rig, STORE_HINT, (i - 2) % KEYS);
        if (i % 7 == 6)
            (void)rig_erase(rig, STORE_OWN, i % KEYS);
        if (i % 2 == 1)
            rig_turn(rig);
        if (i % 4 == 3)
            rig_sync(rig);
    }
    rig_settle(rig, 30);
    rig_stop(rig);
}

/* What a run that ended left behind must also carry what comes next. */
static void live_on(struct rig *rig, const char *when, uint64_t a, uint64_t b)
{
    rig_open(rig);
    assert_fine(rig_check_opened(rig), when, a, b);
    (void)rig_put(rig, STORE_OWN, 3, 300);
    rig_turn(rig);
    if (a % 2)
        rig_stop(rig);
    rig_end(rig, RIG_KILL);
    rig_open(rig);
    assert_fine(rig_check_opened(rig), when, a, b);
    for (unsigned key = 0; key < KEYS; key += 2)
        (void)rig_put(rig, STORE_OWN, key, 300);
    (void)rig_erase(rig, STORE_OWN, 1);
    rig_settle(rig, 30);
    rig_end(rig, RIG_POWER_LOSS);
    rig_open(rig);
    assert_fine(rig_check_opened(rig), when, a, b);
}

static void end_at(unsigned step, uint64_t bytes, enum rig_crash crash, uint64_t seed)
{
    struct rig rig;

    rig_init(&rig, SEGMENT);
    rig.key_count = KEYS;
    rig.disk.prng.state = seed;
    rig_open(&rig);
    rig.dies_at = step;
    rig.dies_with = bytes;
    run_script(&rig);
    rig_end(&rig, crash);
    live_on(&rig, crash == RIG_KILL ? "killed at" : "power lost at", step, bytes);
    rig_fini(&rig);
}

static unsigned count_steps(void)
{
    struct rig rig;
    struct store_status status;
    unsigned steps;

    rig_init(&rig, SEGMENT);
    rig_open(&rig);
    run_script(&rig);
    assert_fine(rig_check(&rig), "at the end of the script", 0, 0);
    store_status(rig.store, &status);
    assert_true(status.compactions > 0);
    assert_true(status.checkpoints > 2);
    steps = rig.steps;
    rig_fini(&rig);
    return steps;
}

static void test_survives_its_end_at_every_step(void **)
{
    unsigned steps = count_steps();

    for (unsigned step = 1; step <= steps + 1; step++) {
        end_at(step, 0, RIG_KILL, step);
        for (unsigned i = 0; i < POWER_LOSSES; i++) {
            end_at(step, 0, RIG_POWER_LOSS, step * 100 + i);
            end_at(step, 0, RIG_POWER_LOSS_IN_ORDER, step * 100 + i);
        }
    }
}

static void test_survives_every_torn_write(void **)
{
    unsigned steps = count_steps();

    for (unsigned step = 1; step <= steps; step++) {
        /* Every byte of some writes, parts of all. */
        for (uint64_t bytes = 1; bytes < 700; bytes += step % 20 == 0 ? 1 : 61)
            end_at(step, bytes, (enum rig_crash)(bytes % 3), step + bytes);
    }
}

/* One failure is repeated, two in a row are final; nothing that was acknowledged is lost by it. */
static unsigned fail_at(unsigned write, unsigned sync, unsigned count, enum rig_crash crash)
{
    struct rig rig;
    struct store_status status;
    unsigned done;

    rig_init(&rig, SEGMENT);
    rig.key_count = KEYS;
    rig.disk.prng.state = write * 1000 + sync;
    rig_open(&rig);
    rig.fail_write = write;
    rig.fail_sync = sync;
    rig.fail_count = count;
    run_script(&rig);
    assert_fine(rig_check(&rig), "after failed write, sync", write, sync);
    store_status(rig.store, &status);
    done = write ? rig.writes : rig.syncs;
    if (done >= write + sync)
        assert_int_equal(rig.gave_up, count > 1);
    assert_int_equal(status.failed, rig.gave_up);
    rig.fail_write = rig.fail_sync = 0;
    rig_end(&rig, crash);
    live_on(&rig, "failed write, sync", write, sync);
    rig_fini(&rig);
    return done;
}

static void test_survives_every_failing_write(void **)
{
    for (unsigned k = 1; fail_at(k, 0, 1, RIG_KILL) >= k; k++)
        (void)fail_at(k, 0, 1, (enum rig_crash)(1 + k % 2));
    for (unsigned k = 1; fail_at(k, 0, 2, RIG_KILL) >= k; k++)
        (void)fail_at(k, 0, 2, RIG_POWER_LOSS);
}

static void test_survives_every_failing_sync(void **)
{
    for (unsigned k = 1; fail_at(0, k, 1, RIG_KILL) >= k; k++)
        (void)fail_at(0, k, 1, (enum rig_crash)(1 + k % 2));
    for (unsigned k = 1; fail_at(0, k, 2, RIG_KILL) >= k; k++)
        (void)fail_at(0, k, 2, RIG_POWER_LOSS);
}

/* Puts and settles until the store has compacted everything it had. */
static void churn(struct rig *rig, unsigned rounds)
{
    for (unsigned i = 0; i < rounds; i++) {
        (void)rig_put(rig, STORE_OWN, 20 + i % 2, 1500);
        rig_settle(rig, 20);
    }
}

static void reopen(struct rig *rig)
{
    rig_end(rig, RIG_KILL);
    rig_open(rig);
    assert_fine(rig_check_opened(rig), "reopened", 0, 0);
}

/* The removal is copied, segment after segment, until the last old record is gone. */
static void test_a_removal_outlives_what_was_written_twice(void **)
{
    struct rig rig;

    rig_init(&rig, SEGMENT);
    rig.options.checkpoint_bytes = UINT64_MAX; /* the log is read when the store opens */
    rig_open(&rig);
    assert_int_equal(rig_put(&rig, STORE_OWN, 1, 2500), 0); /* keeps the first segment */
    rig_settle(&rig, 5);
    assert_int_equal(rig_put(&rig, STORE_OWN, 2, 100), 0);
    rig_turn(&rig);
    rig.fail_sync = rig.syncs + 1;
    rig_sync(&rig);
    rig.fail_sync = 0;
    rig_settle(&rig, 5);
    assert_int_equal(rig_erase(&rig, STORE_OWN, 2), 0);
    churn(&rig, 12);
    assert_true(rig_has_file(&rig, 1));
    assert_false(rig_has_file(&rig, 2));
    reopen(&rig);
    rig_fini(&rig);
}

/* A removal that is dead hides nothing: only the put between two removals counts. */
static void test_a_removal_is_not_counted_as_what_it_hides(void **)
{
    struct rig rig;

    rig_init(&rig, SEGMENT);
    rig.options.checkpoint_bytes = UINT64_MAX;
    rig_open(&rig);
    assert_int_equal(rig_put(&rig, STORE_OWN, 1, 2500), 0); /* keeps the first segment */
    assert_int_equal(rig_put(&rig, STORE_OWN, 2, 100), 0);
    rig_settle(&rig, 5);
    churn(&rig, 2);
    assert_int_equal(rig_erase(&rig, STORE_OWN, 2), 0);
    assert_int_equal(rig_put(&rig, STORE_OWN, 2, 100), 0);
    assert_int_equal(rig_erase(&rig, STORE_OWN, 2), 0);
    churn(&rig, 12);
    assert_true(rig_has_file(&rig, 1));
    reopen(&rig);
    rig_fini(&rig);
}

/* The newest list names a segment that was given up in one that is given up in its turn. */
static void test_a_given_up_segment_is_not_missed_when_the_word_for_it_moves(void **)
{
    struct rig rig;

    rig_init(&rig, SEGMENT);
    rig.options.checkpoint_bytes = UINT64_MAX;
    rig_open(&rig);
    assert_int_equal(rig_put(&rig, STORE_OWN, 1, 2500), 0);
    rig_settle(&rig, 5);
    assert_int_equal(rig_put(&rig, STORE_OWN, 2, 2500), 0);
    rig_settle(&rig, 5);
    assert_int_equal(rig_put(&rig, STORE_OWN, 1, 100), 0);
    for (unsigned i = 0; rig.unlink_count == 0; i++) {
        assert_true(i < 20);
        rig_sync(&rig);
        rig_turn(&rig);
    }
    assert_int_equal(rig_put(&rig, STORE_OWN, 3, 2000), 0); /* begins the third segment */
    rig_settle(&rig, 10);
    assert_false(rig_has_file(&rig, 1));
    assert_true(rig_has_file(&rig, 2) && rig_has_file(&rig, 3));
    assert_int_equal(rig_put(&rig, STORE_OWN, 1, 50), 0);
    assert_int_equal(rig_put(&rig, STORE_OWN, 2, 50), 0);
    rig_settle(&rig, 20);
    assert_false(rig_has_file(&rig, 2));
    assert_true(rig_has_file(&rig, 3) && !rig_has_file(&rig, 4));
    reopen(&rig);
    rig_fini(&rig);
}

/* Segments are files that others left: the end of the log has something behind it. */
static void test_what_an_earlier_segment_left_in_a_file_is_no_damage(void **)
{
    unsigned stale = 0;

    for (unsigned rounds = 1; rounds < 30; rounds++) {
        struct rig rig;
        struct store_status status;
        uint64_t last = 0;

        rig_init(&rig, SEGMENT);
        rig.options.checkpoint_bytes = UINT64_MAX;
        rig_open(&rig);
        churn(&rig, rounds);
        (void)rig_put(&rig, STORE_OWN, 3, 100);
        rig_turn(&rig);
        reopen(&rig);
        store_status(rig.store, &status);
        assert_false(status.lost_keys);
        assert_int_equal(status.torn_bytes, 0);
        for (unsigned i = 0; i < rig.disk.file_count; i++)
            last = MAX(last, rig.disk.files[i].id);
        (void)rig_put(&rig, STORE_OWN, 3, 100);
        rig_turn(&rig);
        for (unsigned i = 0; i < rig.disk.file_count; i++)
            stale += rig.disk.files[i].id > last && rig.disk.files[i].seen.size > 1000;
        reopen(&rig);
        store_status(rig.store, &status);
        assert_int_equal(status.torn_bytes, 0);
        rig_fini(&rig);
    }
    assert_true(stale > 5);
}

/* The directory entry may come back with a power loss. */
static void test_a_removed_segment_that_comes_back_does_not_count(void **)
{
    struct rig rig;
    struct buffer first = {0};
    struct bytes bytes;

    rig_init(&rig, SEGMENT);
    rig_open(&rig);
    assert_int_equal(rig_put(&rig, STORE_OWN, 1, 500), 0);
    assert_int_equal(rig_put(&rig, STORE_HINT, 1, 500), 0);
    rig_settle(&rig, 5);
    assert_true(disk_read(&rig.disk, 1, 0, SEGMENT, &bytes));
    buffer_append(&first, bytes.data, bytes.size);
    assert_int_equal(rig_erase(&rig, STORE_OWN, 1), 0);
    assert_int_equal(rig_erase(&rig, STORE_HINT, 1), 0);
    churn(&rig, 20);
    assert_false(rig_has_file(&rig, 1));
    assert_false(rig_has_file(&rig, 2));
    disk_write(&rig.disk, 1, 0, buffer_bytes(&first));
    reopen(&rig);
    assert_false(rig_has_file(&rig, 1));
    buffer_fini(&first);
    rig_fini(&rig);
}

static void expect_damage(struct rig *rig, bool lost, const char *when)
{
    struct store_status status;

    store_status(rig->store, &status);
    assert_int_equal(status.lost_keys, lost);
    if (!lost)
        assert_fine(rig_check_opened(rig), when, 0, 0);
}

/* Puts five keys, the first two of them synced, each in a write of its own. */
static void put_five(struct rig *rig)
{
    rig_init(rig, SEGMENT);
    rig->options.checkpoint_bytes = UINT64_MAX; /* the log is read when the store opens */
    rig_open(rig);
    for (unsigned key = 0; key < 5; key++) {
        assert_int_equal(rig_put(rig, STORE_OWN, key, 100), 0);
        rig_turn(rig);
        if (key == 1)
            rig_sync(rig);
    }
}

/* The hole still counts as an unfinished write, not as damage, whenever the process dies next. */
static void test_a_machine_crash_takes_an_unsynced_write_and_nothing_else(void **state)
{
    for (unsigned key = 2; key < 5; key++) {
        struct rig rig;
        uint32_t version;

        (void)state;
        put_five(&rig);
        rig_lose_write(&rig, key - 2);
        for (unsigned start = 0; start < 8; start++) {
            rig_open(&rig);
            expect_damage(&rig, false, "after the crash");
            for (unsigned k = 0; k < 5; k++)
                assert_int_equal(rig_get(&rig, STORE_OWN, k, &version),
                                 k == key ? STORE_E_ABSENT : 0);
            if (start > 0)
                rig_turn(&rig);
            if (start > 1)
                rig_sync(&rig);
            if (start > 4)
                assert_int_equal(rig_put(&rig, STORE_OWN, 9, 3000), 0);
            rig_end(&rig, RIG_KILL);
            assert_int_equal(rig.options.machine_crashed, start < 2);
        }
        rig_fini(&rig);
    }
}

/* The second crash takes the list that says where the first one left holes, and a later write
 * stays. */
static void test_a_second_machine_crash_makes_no_corruption_of_the_holes_of_the_first(void **)
{
    struct rig rig;

    put_five(&rig);
    rig_lose_write(&rig, 1);
    rig_open(&rig);
    for (unsigned key = 5; key < 7; key++) {
        assert_int_equal(rig_put(&rig, STORE_OWN, key, 100), 0);
        rig_turn(&rig);
    }
    rig_lose_write(&rig, 0);
    rig_open(&rig);
    expect_damage(&rig, false, "after the second crash");
    rig_fini(&rig);
}

/* The same damage to what was synced, or without a crash, or found later. */
static void test_a_machine_crash_excuses_no_other_damage(void **)
{
    struct rig rig;

    put_five(&rig);
    rig_lose_write(&rig, 1);
    rig_flip_two(&rig, 1, 150); /* the first key's chunk */
    rig_open(&rig);
    expect_damage(&rig, true, "");
    rig_end(&rig, RIG_KILL);
    rig_flip_two(&rig, 1, 150);
    rig_open(&rig);
    expect_damage(&rig, false, "mended");
    rig_turn(&rig);
    rig_sync(&rig);
    rig_end(&rig, RIG_KILL);
    assert_false(rig.options.machine_crashed);
    rig_flip_two(&rig, 1, 150);
    rig_open(&rig);
    expect_damage(&rig, true, "");
    rig_fini(&rig);
    put_five(&rig);
    rig_lose_write(&rig, 1);
    rig.options.machine_crashed = false;
    rig_open(&rig);
    expect_damage(&rig, true, "");
    rig_fini(&rig);
}

/* A segment is full of dead records only if what replaced them cannot be lost. */
static void test_a_segment_stays_until_what_replaced_its_records_is_synced(void **)
{
    struct rig rig;

    rig_init(&rig, SEGMENT);
    rig.options.checkpoint_bytes = UINT64_MAX; /* compaction would wait for them */
    rig_open(&rig);
    assert_int_equal(rig_put(&rig, STORE_OWN, 1, 2500), 0);
    rig_settle(&rig, 5);
    assert_int_equal(rig_put(&rig, STORE_OWN, 2, 2500), 0); /* closes the first segment */
    rig_turn(&rig);
    rig_sync(&rig);
    assert_int_equal(rig_put(&rig, STORE_OWN, 1, 100), 0);
    for (unsigned i = 0; i < 5; i++)
        rig_turn(&rig);
    assert_int_equal(rig_put(&rig, STORE_OWN, 3, 100), 0);
    rig_turn(&rig);
    /* Of these writes a power loss takes the first. */
    assert_true(disk_mark(&rig.disk) >= 2);
    rig_lose_write(&rig, 0);
    rig_open(&rig);
    assert_fine(rig_check_opened(&rig), "the first write lost", 0, 0);
    rig_fini(&rig);
}

/* The header of an opening chunk without its list says nothing of older segments. */
static void test_dies_again_and_again_in_its_first_write(void **)
{
    for (uint64_t bytes = 1; bytes < 300; bytes++) {
        struct rig rig;

        rig_init(&rig, SEGMENT);
        rig.key_count = KEYS;
        rig_open(&rig);
        assert_int_equal(rig_put(&rig, STORE_OWN, 1, 100), 0);
        rig_turn(&rig);
        rig_end(&rig, RIG_KILL);
        for (unsigned i = 0; i < 4; i++) {
            rig_open(&rig);
            assert_fine(rig_check_opened(&rig), "dying", bytes, i);
            rig.dies_at = rig.steps + 1;
            rig.dies_with = bytes;
            assert_int_equal(rig_put(&rig, STORE_OWN, 2, 100), 0);
            rig_turn(&rig);
            rig_end(&rig, RIG_KILL);
        }
        rig_open(&rig);
        assert_fine(rig_check_opened(&rig), "dying", bytes, 4);
        rig_fini(&rig);
    }
}

static void act(struct rig *rig, struct prng *prng)
{
    unsigned key = (unsigned)prng_below(prng, RIG_KEYS);
    enum store_space space = prng_chance(prng, 300000) ? STORE_HINT : STORE_OWN;
    uint64_t what = prng_below(prng, 1000);

    if (what < 500)
        (void)rig_put(rig, space, key, 4 + prng_below(prng, 300));
    else if (what < 510)
        (void)rig_put(rig, space, key, 4 + prng_below(prng, 9000));
    else if (what < 700)
        (void)rig_erase(rig, space, key);
    else if (what < 900)
        rig_turn(rig);
    else if (what < 985)
        rig_sync(rig);
    else
        rig_settle(rig, 5);
}

struct sum {
    uint64_t compactions, checkpoints, from_checkpoint;
};

/* A store can lose most while it gives up files, which random acts seldom end in: half of the runs
 * go on until it does. */
static void act_on(struct rig *rig, struct prng *prng)
{
    unsigned acts = (unsigned)prng_below(prng, 100);
    unsigned more = prng_chance(prng, 500000) ? 100 : 0;

    for (unsigned i = 0; i < acts || (i < acts + more && rig->unlink_count == 0); i++)
        act(rig, prng);
}

static void random_run(uint64_t seed, struct sum *sum)
{
    struct rig rig;
    struct prng prng = {.state = seed};
    struct store_status status;

    rig_init(&rig, SEGMENT);
    rig.disk.prng.state = seed;
    rig.options.memory.buffer = seed % 2 * 64; /* compaction copies after each read */
    for (unsigned run = 0; run < 20; run++) {
        enum rig_crash crash = (enum rig_crash)prng_below(&prng, RIG_CRASHES);

        /* Some runs without checkpoints: the others compact less, and not at all if a checkpoint is
         * always due. */
        rig.options.checkpoint_bytes =
            prng_chance(&prng, 600000) ? UINT64_MAX : SEGMENT * (4 + prng_below(&prng, 8));
        rig_open(&rig);
        assert_fine(rig_check_opened(&rig), "random run", seed, run);
        if (prng_chance(&prng, 300000))
            rig.dies_at = 1 + (unsigned)prng_below(&prng, 60);
        rig.dies_with = prng_below(&prng, 2000);
        if (prng_chance(&prng, 200000))
            rig.fail_write = rig.writes + (unsigned)prng_below(&prng, 40);
        if (prng_chance(&prng, 200000))
            rig.fail_sync = rig.syncs + (unsigned)prng_below(&prng, 20);
        act_on(&rig, &prng);
        if (!rig.dead)
            assert_fine(rig_check(&rig), "random run, at its end", seed, run);
        if (prng_chance(&prng, 200000))
            rig_stop(&rig);
        store_status(rig.store, &status);
        sum->compactions += status.compactions;
        sum->checkpoints += status.checkpoints;
        sum->from_checkpoint += status.from_checkpoint;
        rig_end(&rig, crash);
    }
    rig_fini(&rig);
}

static void test_random_runs_agree_with_a_map(void **)
{
    struct sum sum = {0};

    for (uint64_t seed = 1; seed <= 60; seed++)
        random_run(seed, &sum);
    assert_true(sum.compactions > 400);
    assert_true(sum.checkpoints > 100);
    assert_true(sum.from_checkpoint > 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_survives_its_end_at_every_step),
        cmocka_unit_test(test_survives_every_torn_write),
        cmocka_unit_test(test_survives_every_failing_write),
        cmocka_unit_test(test_survives_every_failing_sync),
        cmocka_unit_test(test_a_removal_outlives_what_was_written_twice),
        cmocka_unit_test(test_a_removal_is_not_counted_as_what_it_hides),
        cmocka_unit_test(test_a_given_up_segment_is_not_missed_when_the_word_for_it_moves),
        cmocka_unit_test(test_what_an_earlier_segment_left_in_a_file_is_no_damage),
        cmocka_unit_test(test_a_removed_segment_that_comes_back_does_not_count),
        cmocka_unit_test(test_a_machine_crash_takes_an_unsynced_write_and_nothing_else),
        cmocka_unit_test(test_a_second_machine_crash_makes_no_corruption_of_the_holes_of_the_first),
        cmocka_unit_test(test_a_machine_crash_excuses_no_other_damage),
        cmocka_unit_test(test_a_segment_stays_until_what_replaced_its_records_is_synced),
        cmocka_unit_test(test_dies_again_and_again_in_its_first_write),
        cmocka_unit_test(test_random_runs_agree_with_a_map),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

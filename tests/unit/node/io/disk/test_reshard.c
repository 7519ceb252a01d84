/* SPDX-License-Identifier: Apache-2.0
 *
 * A start with another number of loops, on real files. It dies before one of the calls that change
 * a file or its name. */
#include "tests/unit/node/io/disk/reshard_rig.h"

static void test_everything_is_dealt_out(void **state)
{
    struct fixture *fixture = *state;
    struct state_file file;

    write_parts(fixture, 1, &plain);
    check(fixture, 1, &file);
    for (unsigned to = 5; to > 0; to--) {
        assert_int_equal(deal(fixture, to), 0);
        check(fixture, to, &file);
    }
    assert_int_equal(file.store_id, STORE_ID);
    assert_int_equal(file.incarnation, INCARNATION);
    assert_string_equal(file.boot_id, "boot");
    assert_false(file.lost_history || file.clean);
}

static void test_death_at_any_step_loses_nothing_and_brings_nothing_back(void **state)
{
    struct fixture *fixture = *state;
    unsigned survived = 0, at;
    struct state_file file;

    write_parts(fixture, 1, &plain);
    for (at = 1; survived < 2; at++) {
        unsigned to = at % 2 ? 2 : 3;

        assert_true(at < STEPS_MAX);
        survived = start_dying(fixture, to, at) ? 0 : survived + 1;
        (void)start_dying(fixture, to, at / 2 + 1);
        reopen(fixture);
        assert_int_equal(deal(fixture, to), 0);
        check(fixture, to, &file);
        assert_false(file.lost_history);
    }
    assert_true(at > 40);
}

static void test_going_back_after_a_death_finds_all(void **state)
{
    struct fixture *fixture = *state;
    struct state_file file;
    bool died = true;

    write_parts(fixture, 2, &plain);
    for (unsigned at = 1; died; at += 7) {
        died = start_dying(fixture, 3, at);
        reopen(fixture);
        assert_int_equal(deal(fixture, 2), 0);
        check(fixture, 2, &file);
    }
}

static void deal_and_check(struct fixture *fixture, const struct state_file *last,
                           struct state_file *ret_file)
{
    write_parts(fixture, 2, last);
    assert_int_equal(deal(fixture, 1), 0);
    check(fixture, 1, ret_file);
}

static void test_a_part_with_an_id_of_its_own_is_copied_and_does_not_count(void **state)
{
    struct state_file file = plain;

    file.store_id = STORE_ID + 1; /* it was wiped alone, and has been filled since */
    deal_and_check(*state, &file, &file);
    assert_true(file.lost_history);
}

static void test_an_older_copy_of_a_part_does_not_count(void **state)
{
    struct state_file file = plain;

    file.incarnation = INCARNATION - 1;
    deal_and_check(*state, &file, &file);
    assert_true(file.lost_history);
    assert_int_equal(file.incarnation, INCARNATION);
}

static void test_a_start_that_some_parts_saw_is_no_older_copy(void **state)
{
    struct state_file file = plain;

    file.incarnation = INCARNATION + 1; /* before the file `cluster` said so */
    deal_and_check(*state, &file, &file);
    assert_false(file.lost_history);
    assert_int_equal(file.incarnation, INCARNATION + 1);
}

static void test_lost_history_of_one_part_is_that_of_all(void **state)
{
    struct state_file file = plain;

    file.lost_history = true;
    deal_and_check(*state, &file, &file);
    assert_true(file.lost_history);
}

static void test_a_part_of_a_machine_that_crashed_tells_of_it(void **state)
{
    struct state_file file = plain;

    (void)snprintf(file.boot_id, sizeof(file.boot_id), "former");
    deal_and_check(*state, &file, &file);
    assert_false(file.clean);
    assert_string_not_equal(file.boot_id, "boot");
}

static void flip(struct fixture *fixture, const char *path, off_t offset)
{
    int fd = openat(fixture->data.store, path, O_RDWR | O_CLOEXEC);
    uint8_t byte;

    assert_true(fd >= 0);
    assert_int_equal(real_pread(fd, &byte, 1, offset), 1);
    byte ^= 1;
    assert_int_equal(real_pwrite(fd, &byte, 1, offset), 1);
    (void)close(fd);
}

/* What all parts know to be damaged. */
static void damage_of(struct fixture *fixture, unsigned loops, uint64_t *ret_unreadable,
                      bool *ret_lost)
{
    const struct store_options options = {
        .segment_bytes = SEGMENT_BYTES, .partitions = PARTITIONS, .store_id = STORE_ID};

    *ret_unreadable = 0;
    *ret_lost = false;
    for (unsigned i = 0; i < loops; i++) {
        CLEANUP(store_reader_fini) struct store_reader reader = {0};
        struct store_status status;
        struct state_file file;
        struct data_dir part;

        assert_int_equal(data_dir_open_loop(&fixture->data, i, loops, &part, fixture->error), 0);
        assert_int_equal(store_reader_open(&reader, part.store, &options), 0);
        store_status(reader.store, &status);
        state_of(&part, &file);
        *ret_unreadable += status.unreadable;
        *ret_lost = *ret_lost || status.lost_keys || file.lost_history;
        data_dir_close(&part);
    }
}

static void test_damage_is_never_taken_for_absence(void **state)
{
    struct fixture *fixture = *state;
    uint64_t whole, unreadable, copied;
    bool lost, copied_lost;

    write_parts(fixture, 2, &plain);
    damage_of(fixture, 2, &whole, &lost);
    for (unsigned i = 1; i <= 4; i++) {
        unsigned from = i % 2 + 1, to = 3 - from;

        flip(fixture, from == 1 ? "0000000000000001.log" : "loop1/0000000000000001.log",
             5000 + 7000 * (off_t)i);
        damage_of(fixture, from, &unreadable, &lost);
        assert_false(lost);
        assert_int_equal(deal(fixture, to), 0);
        damage_of(fixture, to, &copied, &copied_lost);
        assert_int_equal(copied, unreadable);
        assert_false(copied_lost);
    }
    assert_true(unreadable > whole);
}

static void test_bytes_between_records_that_are_damaged_are_lost_history(void **state)
{
    struct fixture *fixture = *state;
    struct state_file file;

    write_parts(fixture, 1, &plain);
    flip(fixture, "0000000000000001.log", 4); /* the first header: what follows has no name */
    assert_int_equal(deal(fixture, 3), 0);
    for (unsigned i = 0; i < 3; i++) {
        struct data_dir part;

        assert_int_equal(data_dir_open_loop(&fixture->data, i, 3, &part, fixture->error), 0);
        state_of(&part, &file);
        assert_true(file.lost_history);
        data_dir_close(&part);
    }
}

static void test_a_copy_that_could_not_read_all_takes_no_place(void **state)
{
    struct fixture *fixture = *state;
    struct state_file file;
    unsigned all;

    write_parts(fixture, 2, &plain);
    assert_int_equal(deal(fixture, 1), 0);
    reads = 0;
    assert_int_equal(deal(fixture, 2), 0);
    all = reads;
    assert_int_equal(deal(fixture, 1), 0);
    for (unsigned at = all; at > 0; at--) { /* what comes later fails as well */
        reads = 0;
        fails_from = at;
        assert_int_equal(deal(fixture, 2), RESHARD_E_FAILED);
        fails_from = 0;
        assert_non_null(strstr(fixture->error, "Input/output error; it is as it was"));
        reopen(fixture);
        check(fixture, 1, &file);
        assert_false(file.lost_history);
    }
    assert_true(all > 2);
    reads = 0;
    fails_from = all;
    read_error = 0;
    assert_int_equal(deal(fixture, 2), RESHARD_E_FAILED);
    fails_from = 0;
    read_error = EIO;
    reopen(fixture);
    check(fixture, 1, &file);
}

static void test_a_store_may_have_more_files_than_can_be_open(void **state)
{
    struct fixture *fixture = *state;
    struct rlimit before, few;

    write_parts(fixture, 1, &plain);
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
    few = (struct rlimit){10, before.rlim_max}; /* more than there are */
    for (int fd = 0; fd < 1024; fd++)
        few.rlim_cur += fcntl(fd, F_GETFD) >= 0;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &few), 0);
    assert_int_equal(deal(fixture, 2), 0);
    assert_int_equal(deal(fixture, 1), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
}

/* With a single loop the original's files and the copy's have the same directory. */
static void test_death_in_the_switch_to_a_single_loop_loses_nothing(void **state)
{
    struct fixture *fixture = *state;
    struct state_file file;
    unsigned found = 1, all, back = 0;

    write_parts(fixture, 1, &plain);
    assert_int_equal(deal(fixture, 2), 0);
    assert_false(start_dying(fixture, 1, STEPS_MAX));
    for (all = steps; found == 1; back++) { /* from the last step back to the commit */
        assert_int_equal(deal(fixture, 2), 0);
        assert_true(start_dying(fixture, 1, all - back));
        reopen(fixture);
        assert_int_equal(store_parts_count(&fixture->data, &found, fixture->error), 0);
        check(fixture, found, &file);
    }
    assert_true(back > 10);
}

static void test_a_missing_last_part_is_noticed_though_no_state_tells_the_number(void **state)
{
    struct fixture *fixture = *state;
    struct state_file file;

    write_parts(fixture, 4, &plain);
    assert_int_equal(renameat(fixture->data.store, "loop3", fixture->data.directory, "away"), 0);
    assert_int_equal(deal(fixture, 4), RESHARD_E_FAILED);
    assert_non_null(strstr(fixture->error, "store/loop3 is missing"));
    assert_int_equal(renameat(fixture->data.directory, "away", fixture->data.store, "loop3"), 0);
    check(fixture, 4, &file);
}

static void test_a_feature_of_one_part_is_that_of_all(void **state)
{
    const struct bytes format = bytes_of_string("x\npartitions 8\ny\nfeatures registers\n");
    struct fixture *fixture = *state;
    CLEANUP(buffer_fini) struct buffer text = {0};
    struct data_dir part;
    bool exists;

    write_parts(fixture, 2, &plain);
    assert_int_equal(data_dir_open_loop(&fixture->data, 0, 2, &part, fixture->error), 0);
    assert_int_equal(data_dir_replace(&part, NODE_FILE_FORMAT, format), 0);
    data_dir_close(&part);
    assert_int_equal(deal(fixture, 3), 0);
    assert_int_equal(data_dir_open_loop(&fixture->data, 2, 3, &part, fixture->error), 0);
    assert_int_equal(data_dir_read(&part, NODE_FILE_FORMAT, &text, &exists, fixture->error), 0);
    data_dir_close(&part);
    assert_true(bytes_equal(buffer_bytes(&text), format));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(test_everything_is_dealt_out),
        TEST(test_death_at_any_step_loses_nothing_and_brings_nothing_back),
        TEST(test_death_in_the_switch_to_a_single_loop_loses_nothing),
        TEST(test_a_missing_last_part_is_noticed_though_no_state_tells_the_number),
        TEST(test_going_back_after_a_death_finds_all),
        TEST(test_a_part_with_an_id_of_its_own_is_copied_and_does_not_count),
        TEST(test_an_older_copy_of_a_part_does_not_count),
        TEST(test_a_start_that_some_parts_saw_is_no_older_copy),
        TEST(test_lost_history_of_one_part_is_that_of_all),
        TEST(test_a_part_of_a_machine_that_crashed_tells_of_it),
        TEST(test_a_feature_of_one_part_is_that_of_all),
        TEST(test_damage_is_never_taken_for_absence),
        TEST(test_bytes_between_records_that_are_damaged_are_lost_history),
        TEST(test_a_copy_that_could_not_read_all_takes_no_place),
        TEST(test_a_store_may_have_more_files_than_can_be_open),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/node/io/disk/disk_rig.h"

enum { BLOCK_SIZE = 4096 };

static unsigned spare_files(const struct fixture *fixture)
{
    unsigned count = 0;

    for (unsigned slot = 0; slot < 20; slot++) {
        char name[SEGMENT_NAME_SIZE];

        (void)snprintf(name, sizeof(name), "spare-%u", slot);
        count += faccessat(fixture->directory, name, F_OK, 0) == 0;
    }
    return count;
}

/* Waits for the helper thread. */
static void expect_spares(struct fixture *fixture, unsigned count)
{
    for (unsigned i = 0; spare_files(fixture) != count || segment_pool_busy(fixture); i++) {
        assert_true(i < TURNS_MAX);
        (void)ev_run(fixture->loop, EVRUN_ONCE);
    }
}

static void unlink_file(struct fixture *fixture, uint64_t file)
{
    struct effect effect = {.kind = EFFECT_DISK_UNLINK, .file = file};

    disk_unlink(&fixture->disk, &effect);
}

/* The reserve: where nothing can be allocated any more, what was allocated before is there. */
static void test_a_full_disk_takes_as_many_segments_as_were_made_in_advance(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 1, "a");
    expect(fixture, EVENT_WRITTEN, 1);
    expect_spares(fixture, SPARES_READY);
    atomic_store(&allocation_error, ENOSPC);
    for (uint64_t write = 2; write < 2 + SPARES_READY; write++) {
        write_at(fixture, write, write, "b");
        expect(fixture, EVENT_WRITTEN, write);
    }
    write_at(fixture, 2 + SPARES_READY, 9, "c");
    expect(fixture, EVENT_WRITE_FAILED, 2 + SPARES_READY);
    assert_int_equal(fixture->events[fixture->seen - 1].error, ENOSPC);
    /* What compaction gives up is all that it takes to go on. */
    unlink_file(fixture, 2);
    expect_spares(fixture, 1);
    write_at(fixture, 2 + SPARES_READY, 10, "d");
    expect(fixture, EVENT_WRITTEN, 2 + SPARES_READY);
    expect_spares(fixture, 0); /* one that is tried in vain is there for a moment */
    assert_false(segment_pool_drop(fixture->directory));
    unlink_file(fixture, 3);
    expect_spares(fixture, 1);
    assert_true(segment_pool_drop(fixture->directory));
    assert_int_equal(spare_files(fixture), 0);
}

static void test_what_others_took_of_the_reserve_is_passed_over_and_made_again(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 1, "a");
    expect(fixture, EVENT_WRITTEN, 1);
    expect_spares(fixture, SPARES_READY);
    atomic_store(&allocation_error, ENOSPC);
    assert_true(segment_pool_drop(fixture->directory));
    write_at(fixture, 2, 2, "b");
    expect(fixture, EVENT_WRITTEN, 2);
    expect_spares(fixture, SPARES_READY - 2);
    atomic_store(&allocation_error, 0);
    assert_true(segment_pool_drop(fixture->directory));
    ev_invoke(fixture->loop, &fixture->disk.space, EV_TIMER);
    expect_spares(fixture, SPARES_READY);
}

static void test_the_files_of_given_up_segments_are_used_again(void **state)
{
    struct fixture *fixture = *state;
    char old[2 * BLOCK_SIZE] = "";

    memset(old, 'o', sizeof(old) - 1);
    for (uint64_t write = 1; write <= 12; write++) {
        write_at(fixture, write, write, old);
        expect(fixture, EVENT_WRITTEN, write);
    }
    expect_spares(fixture, SPARES_READY);
    atomic_store(&allocation_error, ENOSPC); /* no more new ones */
    for (uint64_t file = 1; file <= 12; file++)
        unlink_file(fixture, file);
    expect_spares(fixture, SPARES_MAX);
    for (uint64_t write = 13; write <= 18; write++) {
        write_at(fixture, write, write, "new");
        expect(fixture, EVENT_WRITTEN, write);
    }
    /* The last of them was one of those. The old content begins with the next block. */
    read_at(fixture, 18, BLOCK_SIZE - 2, 4);
    assert_memory_equal(next(fixture)->bytes.data, "\0\0oo", 4);
}

static void test_the_zeroes_that_fill_a_block_replace_no_earlier_write(void **state)
{
    const uint64_t offsets[] = {0, BLOCK_SIZE + 4, BLOCK_SIZE, SEGMENT_SIZE};
    struct fixture *fixture = *state;

    write_at(fixture, 1, 1, "a");
    expect(fixture, EVENT_WRITTEN, 1);
    expect_spares(fixture, SPARES_READY);
    for (unsigned i = 0; i < ARRAY_SIZE(offsets); i++) {
        const struct effect effect = {
            .kind = EFFECT_DISK_WRITE, .write = 2 + i, .file = 2, .offset = offsets[i]};

        disk_write(&fixture->disk, &effect, bytes_of_string("four"));
        expect(fixture, EVENT_WRITTEN, effect.write);
    }
    read_at(fixture, 2, BLOCK_SIZE, 8);
    expect_read(fixture, "fourfour");
    read_at(fixture, 2, SEGMENT_SIZE, 100); /* past a spare's size, the file ends with the log */
    expect_read(fixture, "four");
}

static void test_a_file_that_could_not_be_synced_is_not_used_again(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 3, "one");
    expect_spares(fixture, SPARES_READY);
    atomic_store(&sync_error, EIO);
    disk_turn_end(&fixture->disk, true);
    expect(fixture, EVENT_WRITTEN, 1);
    expect(fixture, EVENT_SYNC_FAILED, 1);
    unlink_file(fixture, 3);
    expect_gone(fixture, 3);
    assert_int_equal(spare_files(fixture), SPARES_READY);
}

static void test_a_number_that_comes_again_finds_nothing_of_its_first_use(void **state)
{
    struct fixture *fixture = *state;
    char name[SEGMENT_NAME_SIZE], old[4200] = {0};

    memset(old, 'o', sizeof(old) - 1); /* longer than the block that a write fills with zeroes */
    write_at(fixture, 1, 3, old);
    expect(fixture, EVENT_WRITTEN, 1);
    expect_spares(fixture, SPARES_READY);
    assert_true(disk_fini(&fixture->disk));
    segment_name(3, name); /* a power loss that undid the spare's renaming */
    assert_int_equal(renameat(fixture->directory, name, fixture->directory, "spare-0"), 0);
    start(fixture);
    assert_int_equal(spare_files(fixture), SPARES_READY); /* the reserve of a full disk stays */
    atomic_store(&allocation_error, ENOSPC);
    write_at(fixture, 1, 3, "new");
    expect(fixture, EVENT_WRITTEN, 1);
    read_at(fixture, 3, 0, 5);
    assert_memory_equal(next(fixture)->bytes.data, "new\0\0", 5);
    read_at(fixture, 3, 4096, 5);
    assert_memory_equal(next(fixture)->bytes.data, "\0\0\0\0\0", 5);
}

static void test_a_file_of_another_size_is_not_kept(void **state)
{
    struct fixture *fixture = *state;
    static const char large[SEGMENT_SIZE + 1] = {'x'};
    struct effect effect = {.kind = EFFECT_DISK_WRITE, .write = 1, .file = 1};

    atomic_store(&allocation_error, EOPNOTSUPP);
    disk_write(&fixture->disk, &effect, bytes_of(large, sizeof(large)));
    expect(fixture, EVENT_WRITTEN, 1);
    unlink_file(fixture, 1);
    expect_gone(fixture, 1);
    assert_int_equal(spare_files(fixture), 0);
    assert_true(fixture->disk.segment_pool_refused);
}

static void test_a_sparse_file_does_not_count_as_a_spare(void **state)
{
    struct fixture *fixture = *state;

    atomic_store(&allocates_sparsely, true);
    write_at(fixture, 1, 1, "a");
    expect(fixture, EVENT_WRITTEN, 1);
    while (segment_pool_busy(fixture))
        (void)ev_run(fixture->loop, EVRUN_ONCE);
    assert_int_equal(spare_files(fixture), 0);
    assert_true(fixture->disk.segment_pool_refused);
}

static int inspect(struct fixture *fixture, uint64_t last_segment)
{
    const unsigned count = fixture->count;

    disk_inspect(&fixture->disk, &(struct effect){.to = 1, .file = last_segment});
    while (fixture->count == count)
        (void)ev_run(fixture->loop, EVRUN_ONCE);
    return fixture->events[fixture->seen++].error;
}

static void test_files_that_must_be_erased_are_not_used_again(void **state)
{
    struct fixture *fixture = *state;

    for (uint64_t file = 1; file <= 2; file++) {
        write_at(fixture, file, file, "secret");
        expect(fixture, EVENT_WRITTEN, file);
    }
    unlink_file(fixture, 1);
    assert_int_equal(inspect(fixture, UINT64_MAX), 0);
    assert_int_equal(spare_files(fixture), 0);
    assert_int_equal(inspect(fixture, 2), EBUSY);
    unlink_file(fixture, 2);
    assert_int_equal(inspect(fixture, 2), 0);
    assert_int_equal(spare_files(fixture), 0);
}

/* --- Segments that are larger than a step --- */

enum { MIB = 1 << 20, LARGE_SEGMENT = 16 * MIB, STEP = SEGMENTS_STEP_MIN };

static uint64_t size_of(const struct fixture *fixture, uint64_t file)
{
    char name[SEGMENT_NAME_SIZE];
    struct stat status;

    segment_name(file, name);
    assert_int_equal(fstatat(fixture->directory, name, &status, 0), 0);
    return (uint64_t)status.st_size;
}

static uint64_t settled_spare_bytes(struct fixture *fixture)
{
    ev_invoke(fixture->loop, &fixture->disk.space, EV_TIMER);
    while (segment_pool_busy(fixture))
        (void)ev_run(fixture->loop, EVRUN_ONCE);
    return segment_pool_bytes(&fixture->disk.segments.spares);
}

/* Starts again, on a log of so many full segments. */
static void restart_with_log(struct fixture *fixture, unsigned segments)
{
    assert_true(disk_fini(&fixture->disk));
    for (uint64_t file = 1; file <= segments; file++) {
        char name[SEGMENT_NAME_SIZE];
        int fd;

        segment_name(file, name);
        fd = openat(fixture->directory, name, O_WRONLY | O_CREAT, 0600);
        assert_int_equal(ftruncate(fd, LARGE_SEGMENT), 0);
        (void)close(fd);
    }
    start_with(fixture, LARGE_SEGMENT);
    disk_start(&fixture->disk);
    (void)settled_spare_bytes(fixture);
}

static void append(struct fixture *fixture, uint64_t file, uint64_t offset, size_t size)
{
    static uint8_t bytes[MIB];
    const struct effect effect = {.kind = EFFECT_DISK_WRITE,
                                  .write = fixture->disk.taken + 1,
                                  .file = file,
                                  .offset = offset};

    memset(bytes, 'x', size);
    disk_write(&fixture->disk, &effect, bytes_of(bytes, size));
    expect(fixture, EVENT_WRITTEN, effect.write);
}

static void test_files_grow_with_the_log(void **state)
{
    struct fixture *fixture = *state;

    restart_with_log(fixture, 0);
    assert_int_equal(settled_spare_bytes(fixture), SPARES_READY * STEP);
    for (uint64_t end = MIB; end <= LARGE_SEGMENT; end += MIB) {
        append(fixture, 1, end - MIB, MIB);
        assert_in_range(size_of(fixture, 1), MIN(end + STEP / 2, LARGE_SEGMENT),
                        MIN(end + STEP, LARGE_SEGMENT));
    }
    restart_with_log(fixture, 4);
    assert_int_equal(settled_spare_bytes(fixture), SPARES_READY * 2 * STEP);
    restart_with_log(fixture, 13);
    assert_int_equal(settled_spare_bytes(fixture), SPARES_READY * LARGE_SEGMENT);
    append(fixture, 14, 0, 1);
    assert_int_equal(size_of(fixture, 14), LARGE_SEGMENT);
}

static void test_a_small_store_keeps_whole_files_only_while_it_is_busy(void **state)
{
    struct fixture *fixture = *state;

    restart_with_log(fixture, 3);
    append(fixture, 4, 0, MIB);
    assert_int_equal(settled_spare_bytes(fixture), SPARES_READY * 2 * STEP);
    for (uint64_t file = 1; file <= 3; file++) /* the third one replaces a small spare */
        unlink_file(fixture, file);
    assert_int_equal(settled_spare_bytes(fixture), 3 * LARGE_SEGMENT + 3 * 2 * STEP);
    append(fixture, 5, 0, 5);
    assert_int_equal(size_of(fixture, 5), LARGE_SEGMENT);
    fixture->disk.busy_at_us = 0;
    assert_int_equal(settled_spare_bytes(fixture), (SPARES_MAX - 1) * STEP);
    assert_int_equal(size_of(fixture, 5), 5 + STEP);
    read_at(fixture, 5, 0, 5);
    expect_read(fixture, "xxxxx");
}

static void test_the_files_of_other_programs_are_no_part_of_the_space(void **state)
{
    struct fixture *fixture = *state;

    restart_with_log(fixture, 2);
    (void)settled_spare_bytes(fixture);
    assert_int_equal(fixture->space.total_bytes,
                     MIN(fixture->space.free_bytes + 2 * LARGE_SEGMENT + SPARES_READY * STEP,
                         fixture->disk.counters.total_bytes));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(test_a_full_disk_takes_as_many_segments_as_were_made_in_advance),
        TEST(test_what_others_took_of_the_reserve_is_passed_over_and_made_again),
        TEST(test_the_files_of_given_up_segments_are_used_again),
        TEST(test_the_zeroes_that_fill_a_block_replace_no_earlier_write),
        TEST(test_a_file_that_could_not_be_synced_is_not_used_again),
        TEST(test_a_number_that_comes_again_finds_nothing_of_its_first_use),
        TEST(test_a_file_of_another_size_is_not_kept),
        TEST(test_a_sparse_file_does_not_count_as_a_spare),
        TEST(test_files_that_must_be_erased_are_not_used_again),
        TEST(test_files_grow_with_the_log),
        TEST(test_a_small_store_keeps_whole_files_only_while_it_is_busy),
        TEST(test_the_files_of_other_programs_are_no_part_of_the_space),
#undef TEST
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

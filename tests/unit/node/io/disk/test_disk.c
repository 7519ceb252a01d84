/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/read_meter.h"
#include "node/store/log/log.h"
#include "tests/unit/node/io/disk/disk_rig.h"

static void test_a_write_is_told_and_can_be_read(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 3, "hello");
    expect(fixture, EVENT_WRITTEN, 1);
    read_at(fixture, 3, 1, 3);
    expect_read(fixture, "ell");
    assert_int_equal(atomic_load(&syncs), 0);
}

static void test_a_new_segment_has_the_space_told(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 3, "hello");
    write_at(fixture, 2, 3, "HELLO");
    assert_int_equal(fixture->spaces, 1);
    write_at(fixture, 3, 4, "hello");
    assert_int_equal(fixture->spaces, 2);
}

static void test_no_more_segments_stay_open_than_may(void **state)
{
    struct fixture *fixture = *state;

    fixture->disk.segments.open_max = 2;
    write_at(fixture, 1, 3, "one");
    write_at(fixture, 2, 4, "two");
    write_at(fixture, 3, 5, "three"); /* the others are not synced yet */
    assert_int_equal(fixture->disk.segments.count, 3);
    disk_turn_end(&fixture->disk, true);
    for (uint64_t write = 1; write <= 3; write++)
        expect(fixture, EVENT_WRITTEN, write);
    expect(fixture, EVENT_SYNCED, 3);
    write_at(fixture, 4, 6, "four");
    expect(fixture, EVENT_WRITTEN, 4);
    read_at(fixture, 3, 0, 3);
    expect_read(fixture, "one");
    assert_int_equal(fixture->disk.segments.count, 2);
}

static void test_syncs_when_someone_waits(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 3, "a");
    write_at(fixture, 2, 4, "b");
    expect(fixture, EVENT_WRITTEN, 1);
    expect(fixture, EVENT_WRITTEN, 2);
    disk_turn_end(&fixture->disk, false);
    assert_false(fixture->disk.syncing);
    disk_turn_end(&fixture->disk, true);
    expect(fixture, EVENT_SYNCED, 2);
    assert_int_equal(atomic_load(&syncs), 2);
    disk_turn_end(&fixture->disk, true);
    assert_false(fixture->disk.syncing);
}

/* A sparse copy of a spare can have stale bytes behind a hole. */
static void test_zeroes_ahead_change_no_byte_of_the_file(void **state)
{
    const struct fixture *fixture = *state;
    static uint8_t expected[SEGMENT_SIZE], found[SEGMENT_SIZE + 1];
    struct segment segment = {.zero_step = 2 * SEGMENT_SIZE, .allocated_to = SEGMENT_SIZE};

    segment.fd = openat(fixture->directory, "spare-19", O_RDWR | O_CREAT, 0600);
    assert_int_equal(ftruncate(segment.fd, SEGMENT_SIZE), 0);
    for (unsigned at = 5000; at < SEGMENT_SIZE; at += 40000) {
        expected[at] = 's';
        assert_int_equal(pwrite(segment.fd, "s", 1, at), 1);
    }
    expected[0] = 'n';
    /* On a busy machine, a write may lack the time for zeroes. */
    for (unsigned tries = 0; segment.zeroed_to == 0 && tries < 1000; tries++)
        assert_int_equal(segment_write(&segment, 0, bytes_of_string("n")), 0);
    assert_true(lseek(segment.fd, 0, SEEK_HOLE) > 45000);
    assert_int_equal(pread(segment.fd, found, sizeof(found), 0), SEGMENT_SIZE);
    assert_memory_equal(found, expected, SEGMENT_SIZE);
    assert_int_equal(close(segment.fd), 0);
}

static void test_syncs_when_a_write_is_old(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 3, "a");
    expect(fixture, EVENT_WRITTEN, 1);
    assert_true(ev_is_active(&fixture->disk.background));
    ev_invoke(fixture->loop, &fixture->disk.background, EV_TIMER);
    disk_turn_end(&fixture->disk, false);
    expect(fixture, EVENT_SYNCED, 1);
    assert_false(ev_is_active(&fixture->disk.background));
}

static void test_a_sync_says_nothing_of_what_came_after_it_began(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 3, "a");
    disk_turn_end(&fixture->disk, true);
    write_at(fixture, 2, 3, "b");
    disk_turn_end(&fixture->disk, true);
    expect(fixture, EVENT_WRITTEN, 1);
    expect(fixture, EVENT_WRITTEN, 2);
    expect(fixture, EVENT_SYNCED, 1);
    disk_turn_end(&fixture->disk, true);
    expect(fixture, EVENT_SYNCED, 2);
}

static void test_after_a_failed_write_none_is_carried_out_until_it_comes_again(void **state)
{
    struct fixture *fixture = *state;
    const struct event *failure;
    char name[SEGMENT_NAME_SIZE];

    segment_name(4, name); /* a directory cannot be written */
    assert_int_equal(mkdirat(fixture->directory, name, 0700), 0);
    write_at(fixture, 1, 3, "one");
    write_at(fixture, 2, 4, "two");
    write_at(fixture, 3, 3, "xxx");
    expect(fixture, EVENT_WRITTEN, 1);
    failure = next(fixture);
    assert_int_equal(failure->kind, EVENT_WRITE_FAILED);
    assert_int_equal(failure->write, 2);
    assert_int_equal(failure->error, EISDIR);
    write_at(fixture, 2, 5, "two");
    expect(fixture, EVENT_WRITTEN, 2);
    read_at(fixture, 3, 0, 3);
    expect_read(fixture, "one");
    write_at(fixture, 3, 5, "three");
    expect(fixture, EVENT_WRITTEN, 3);
    assert_int_equal(fixture->disk.counters.writes_failed, 1);
    assert_int_equal(fixture->disk.counters.write_bytes, strlen("onetwothree"));
    assert_int_equal(fixture->disk.counters.reads_here + fixture->disk.counters.reads_elsewhere, 1);
}

static void test_a_failed_sync_is_not_tried_again_on_that_file(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 3, "one");
    atomic_store(&sync_error, EIO);
    disk_turn_end(&fixture->disk, true);
    expect(fixture, EVENT_WRITTEN, 1);
    expect(fixture, EVENT_SYNC_FAILED, 1);
    atomic_store(&sync_error, 0);
    atomic_store(&syncs, 0);
    disk_turn_end(&fixture->disk, true); /* nothing new was written: what would it say? */
    assert_false(fixture->disk.syncing);
    write_at(fixture, 1, 3, "one");
    expect(fixture, EVENT_WRITE_FAILED, 1);
    write_at(fixture, 1, 4, "one");
    expect(fixture, EVENT_WRITTEN, 1);
    disk_turn_end(&fixture->disk, true);
    expect(fixture, EVENT_SYNCED, 1);
    assert_int_equal(atomic_load(&syncs), 1);
    assert_int_equal(fixture->disk.counters.syncs_failed, 1);
}

/* A name that is lost makes its number free: what was written under it must not be there then. */
static void test_nothing_of_a_new_segment_is_synced_before_its_name(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 3, "one");
    atomic_store(&directory_error, EIO);
    disk_turn_end(&fixture->disk, true);
    expect(fixture, EVENT_WRITTEN, 1);
    expect(fixture, EVENT_SYNC_FAILED, 1);
    assert_int_equal(atomic_load(&syncs), 0);
    atomic_store(&directory_error, 0);
    write_at(fixture, 1, 4, "one");
    expect(fixture, EVENT_WRITTEN, 1);
    disk_turn_end(&fixture->disk, true);
    expect(fixture, EVENT_SYNCED, 1);
}

static void test_what_is_in_doubt_may_come_again_under_a_new_number(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 3, "one");
    write_at(fixture, 2, 3, "two");
    atomic_store(&sync_error, EIO);
    disk_turn_end(&fixture->disk, true);
    expect(fixture, EVENT_WRITTEN, 1);
    expect(fixture, EVENT_WRITTEN, 2);
    expect(fixture, EVENT_SYNC_FAILED, 2);
    atomic_store(&sync_error, 0);
    write_at(fixture, 3, 4, "one and two");
    expect(fixture, EVENT_WRITTEN, 3);
    disk_turn_end(&fixture->disk, true);
    expect(fixture, EVENT_SYNCED, 3);
}

static void test_a_read_past_the_end_is_short_and_of_nothing_an_error(void **state)
{
    struct fixture *fixture = *state;
    const struct event *event;

    write_at(fixture, 1, 3, "one");
    expect(fixture, EVENT_WRITTEN, 1);
    read_at(fixture, 3, SEGMENT_SIZE - 2, 10);
    event = next(fixture);
    assert_int_equal(event->error, 0);
    assert_int_equal(event->bytes.size, 2);
    read_at(fixture, 3, SEGMENT_SIZE + 5, 10);
    event = next(fixture);
    assert_int_equal(event->error, 0);
    assert_int_equal(event->bytes.size, 0);
    read_at(fixture, 9, 0, 10);
    event = next(fixture);
    assert_int_equal(event->error, ENOENT);
    assert_int_equal(event->bytes.size, 0);
}

static void test_every_read_of_a_busy_turn_is_answered(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 3, "hello");
    expect(fixture, EVENT_WRITTEN, 1);
    for (unsigned i = 0; i < BUSY_READS; i++)
        read_at(fixture, 3, 0, 5);
    assert_true(fixture->count < BUSY_READS); /* some went to the helper */
    for (unsigned i = 0; i < BUSY_READS; i++)
        expect_read(fixture, "hello");
}

static void test_large_reads_go_to_the_helper_one_by_one(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 3, "hello");
    expect(fixture, EVENT_WRITTEN, 1);
    fixture->disk.turn_reads = UINT64_MAX;
    for (unsigned i = 0; i < 3; i++)
        read_at(fixture, 3, 0, 10 << 20); /* all that there is */
    assert_int_equal(fixture->disk.helper_reads, 1);
    assert_int_equal(fixture->disk.helper_bytes, 10 << 20);
    for (unsigned i = 0; i < 3; i++)
        assert_memory_equal(next(fixture)->bytes.data, "hello", 5);
    assert_int_equal(fixture->disk.helper_bytes, 0);
}

static void test_a_small_read_does_not_wait_behind_large_ones(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 3, "hello");
    expect(fixture, EVENT_WRITTEN, 1);
    fixture->disk.turn_read_bytes = UINT64_MAX / 2;
    read_at(fixture, 3, 0, 5);
    expect_read(fixture, "hello");
    assert_int_equal(fixture->disk.counters.reads_elsewhere, 0);
    read_at(fixture, 3, 0, SEGMENT_SIZE);
    assert_int_equal(fixture->disk.counters.reads_elsewhere, 1);
    assert_non_null(next(fixture));
}

static void test_the_disk_hears_of_all_reads_before_the_helper_waits_for_one(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 3, "hello");
    expect(fixture, EVENT_WRITTEN, 1);
    fixture->disk.turn_reads = UINT64_MAX;
    for (unsigned round = 1; round <= 2; round++) {
        for (unsigned i = 0; i < 4; i++)
            begin_read(fixture, 3, 1, 3);
        carry_out_reads(fixture, true);
        expect_read(fixture, "ell");
        assert_int_equal(reads_ahead, 3 * round);
        for (unsigned i = 1; i < 4; i++)
            expect_read(fixture, "ell");
    }
}

static void test_records_that_were_cached_meanwhile_do_not_go_to_the_helper(void **state)
{
    enum { READS = 500 };
    const struct effect read = {.kind = EFFECT_DISK_READ, .file = 3, .size = 5, .in_order = true};
    struct fixture *fixture = *state;
    unsigned started;

    write_at(fixture, 1, 3, "hello");
    expect(fixture, EVENT_WRITTEN, 1);
    fixture->disk.turn_reads = UINT64_MAX; /* The first attempts fail, as for an uncached block. */
    for (unsigned i = 0; i < READS; i++)
        disk_read(&fixture->disk, &read);
    carry_out_reads(fixture, true);
    started = fixture->disk.helper_reads;
    assert_in_range(started, 1, READS / 10);
    fixture->disk.turn_reads = 0;
    for (unsigned i = 0; i < READS; i++)
        assert_memory_equal(next(fixture)->bytes.data, "hello", 5);
    assert_int_equal(fixture->disk.counters.reads_elsewhere, started);
    assert_int_equal(fixture->disk.counters.reads_here, READS - started);
}

static bool is_known(const struct fixture *fixture, uint64_t size)
{
    uint8_t bytes[8];

    return mapped_segment_read(&fixture->disk.segments.at[0]->window, 0, size, bytes);
}

static void test_what_was_found_in_memory_is_known_until_the_thread_waits(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 3, "hello");
    expect(fixture, EVENT_WRITTEN, 1);
    assert_true(is_known(fixture, 5));
    read_at(fixture, 3, 0, 5);
    expect_read(fixture, "hello");
    write_at(fixture, 2, 3, "HELLO");
    expect(fixture, EVENT_WRITTEN, 2);
    read_at(fixture, 3, 0, 5);
    expect_read(fixture, "HELLO");
    fixture->disk.waits = -1; /* as if a page had been waited for since */
    fixture->disk.waits_checked = 0.;
    disk_turn_end(&fixture->disk, false);
    assert_false(is_known(fixture, 5));
    read_at(fixture, 3, 0, 5);
    expect_read(fixture, "HELLO");
    assert_true(is_known(fixture, 5));
}

/* The segment gets a mapping of another file, so that the bytes show how they were read. */
static void test_the_mapping_is_not_read_during_the_pause_after_a_fault(void **state)
{
    struct fixture *fixture = *state;
    struct mapped_segment *window;

    write_at(fixture, 1, 3, "file");
    write_at(fixture, 2, 4, "page");
    expect(fixture, EVENT_WRITTEN, 1);
    expect(fixture, EVENT_WRITTEN, 2);
    window = &fixture->disk.segments.at[0]->window;
    mapped_segment_close(window);
    mapped_segment_open(window, fixture->disk.segments.at[1]->fd, SEGMENT_SIZE);
    mapped_segment_mark_resident(window, 0, 4);
    read_at(fixture, 3, 0, 4);
    expect_read(fixture, "page");
    fault_backoff_note(&fixture->disk.faults, UINT64_MAX / 2); /* so that the pause lasts */
    read_at(fixture, 3, 0, 4);
    expect_read(fixture, "file");
}

static void test_an_unlinked_segment_is_gone_and_its_reads_are_not(void **state)
{
    struct fixture *fixture = *state;
    struct effect effect = {.kind = EFFECT_DISK_UNLINK, .file = 3};

    write_at(fixture, 1, 3, "hello");
    expect(fixture, EVENT_WRITTEN, 1);
    fixture->disk.turn_reads = UINT64_MAX; /* so that the read goes to the helper */
    read_at(fixture, 3, 0, 5);
    disk_unlink(&fixture->disk, &effect);
    expect_read(fixture, "hello");
    expect_gone(fixture, 3);
    write_at(fixture, 2, 3, "new");
    expect(fixture, EVENT_WRITTEN, 2);
}

static void test_a_few_reads_wait_for_others_to_join_them(void **state)
{
    struct fixture *fixture = *state;

    write_at(fixture, 1, 3, "hello");
    expect(fixture, EVENT_WRITTEN, 1);
    for (unsigned i = 1; i < DISK_READS_TOGETHER; i++)
        begin_read(fixture, 3, 0, 5);
    carry_out_reads(fixture, false);
    assert_int_equal(fixture->seen, fixture->count);
    begin_read(fixture, 3, 1, 3);
    carry_out_reads(fixture, false);
    for (unsigned i = 1; i < DISK_READS_TOGETHER; i++)
        expect_read(fixture, "hello");
    expect_read(fixture, "ell");
    begin_read(fixture, 3, 0, 5); /* nobody waits for it when the disk ends */
}

static void test_a_segment_may_be_unlinked_before_it_is_read(void **state)
{
    struct fixture *fixture = *state;
    struct effect effect = {.kind = EFFECT_DISK_UNLINK, .file = 3};

    write_at(fixture, 1, 3, "hello");
    expect(fixture, EVENT_WRITTEN, 1);
    begin_read(fixture, 3, 0, 5);
    disk_unlink(&fixture->disk, &effect);
    carry_out_reads(fixture, true);
    expect_read(fixture, "hello");
    expect_gone(fixture, 3);
}

static void test_only_who_reads_on_is_read_ahead_for(void **state)
{
    static const struct {
        unsigned from_mib, to_mib, reads_ahead;
    } reads[] = {{0, 2, 1}, {1, 3, 2}, {1, 3, 2}, {5, 6, 2}, {6, 7, 3}};
    struct fixture *fixture = *state;

    write_at(fixture, 1, 3, "hello");
    expect(fixture, EVENT_WRITTEN, 1);
    for (unsigned i = 0; i < ARRAY_SIZE(reads); i++) {
        read_at(fixture, 3, reads[i].from_mib << 20, (reads[i].to_mib - reads[i].from_mib) << 20);
        assert_int_equal(next(fixture)->kind, EVENT_DISK_READ);
        assert_int_equal(reads_ahead, reads[i].reads_ahead);
    }
}

static void test_only_segments_are_listed_by_id(void **state)
{
    struct fixture *fixture = *state;
    struct store_segment *segments = NULL;
    unsigned count = 0;
    int fd = openat(fixture->directory, "FORMAT", O_CREAT | O_WRONLY, 0600);

    assert_true(fd >= 0);
    (void)close(fd);
    write_at(fixture, 1, 12, "a");
    write_at(fixture, 2, 3, "b");
    assert_int_equal(segments_list(fixture->directory, &segments, &count), 0);
    assert_int_equal(unlinkat(fixture->directory, "FORMAT", 0), 0);
    assert_int_equal(count, 2);
    assert_int_equal(segments[0].id, 3);
    assert_int_equal(segments[1].id, 12);
    assert_int_equal(segments[1].size, SEGMENT_SIZE);
    mem_free(segments);
}

static unsigned dropped_files; /* a bit for each file, which is known by its size */

/* The first byte was only in the cache. */
static void note_drop(int fd)
{
    char path[32];
    int writable;

    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    writable = open(path, O_WRONLY);
    assert_int_equal(write(writable, "", 1), 1);
    (void)close(writable);
    dropped_files |= 1U << (lseek(fd, 0, SEEK_END) - LOG_CHUNK_SIZE);
}

/* Syncs files that begin with a chunk. Returns those that were compared with the disk. */
static unsigned dropped_by_start(struct fixture *fixture, const uint64_t synced_segments[static 4])
{
    const struct store_segment files[] = {{.id = 1},
                                          {.id = 2},
                                          {.id = 3},
                                          {.id = 4},
                                          {.id = STORE_CHECKPOINT},
                                          {.id = STORE_DICTIONARY}};
    char name[SEGMENT_NAME_SIZE];
    unsigned whole = 0;

    for (unsigned i = 0; i < ARRAY_SIZE(files); i++) {
        uint8_t bytes[LOG_CHUNK_SIZE + ARRAY_SIZE(files)] = {0};
        int fd;

        log_encode_chunk(bytes, (struct log_location){.segment = files[i].id},
                         &(struct log_chunk){.synced_segment = i < 4 ? synced_segments[i] : 0});
        segment_name(files[i].id, name);
        fd = openat(fixture->directory, name, O_WRONLY | O_CREAT, 0600);
        assert_int_equal(write(fd, bytes, LOG_CHUNK_SIZE + i), LOG_CHUNK_SIZE + i);
        (void)close(fd);
    }
    dropped_files = 0;
    on_cache_drop = note_drop;
    assert_int_equal(segments_sync(fixture->directory, 0, files, ARRAY_SIZE(files), NULL, name), 0);
    for (unsigned i = 0; i < ARRAY_SIZE(files); i++) {
        uint8_t first = 0;
        int fd;

        segment_name(files[i].id, name);
        fd = openat(fixture->directory, name, O_RDONLY);
        whole += read(fd, &first, 1) == 1 && first != 0;
        (void)close(fd);
        assert_int_equal(unlinkat(fixture->directory, name, 0), 0);
    }
    assert_int_equal(whole, ARRAY_SIZE(files));
    return dropped_files;
}

static void test_a_start_saves_cached_pages_that_are_not_known_to_be_synced(void **state)
{
    enum { DICTIONARY = 1 << 5 };

    assert_int_equal(dropped_by_start(*state, (uint64_t[]){0, 1, 2, 3}), DICTIONARY | 0xc);
    /* Segments 3 and 4 repeat writes whose sync has failed in segment 2. */
    assert_int_equal(dropped_by_start(*state, (uint64_t[]){0, 1, 2, 2}), DICTIONARY | 0xe);
    /* The first segment of a run does not know how far the log is synced. */
    assert_int_equal(dropped_by_start(*state, (uint64_t[]){0, 1, 2, 0}), DICTIONARY | 0xe);
    /* A damaged header proves nothing. */
    assert_int_equal(dropped_by_start(*state, (uint64_t[]){0, 0, 0, 9}), DICTIONARY | 0xf);
}

enum { PIECE = 2 << 20 }; /* as in unsaved_pages.c */

static unsigned dropped_pieces;

static void count_drop(int)
{
    dropped_pieces++;
}

/* Syncs a segment of eight pieces, whose last chunk begins the seventh. Returns how many pieces
 * were compared with the disk. */
static unsigned pieces_dropped_by_start(struct fixture *fixture, uint64_t store_id,
                                        struct log_chunk last)
{
    enum { STORE_ID = 7, LAST_AT = 6 * PIECE };
    const struct store_segment file = {.id = 2, .size = UINT64_C(8) * PIECE};
    CLEANUP(mem_freep) uint8_t *bytes = mem_alloc(file.size);
    char name[SEGMENT_NAME_SIZE];
    struct read_meter meter = {0};
    int fd;

    log_encode_chunk(bytes + LAST_AT, (struct log_location){store_id, file.id, LAST_AT}, &last);
    segment_name(file.id, name);
    fd = openat(fixture->directory, name, O_WRONLY | O_CREAT, 0600);
    assert_int_equal(write(fd, bytes, file.size), file.size);
    (void)close(fd);
    dropped_pieces = 0;
    on_cache_drop = count_drop;
    assert_int_equal(segments_sync(fixture->directory, STORE_ID, &file, 1, &meter, name), 0);
    assert_int_equal(meter.read_bytes, file.size);
    return dropped_pieces;
}

static void test_a_start_compares_a_segment_only_behind_its_last_sync(void **state)
{
    struct log_chunk last = {.synced_segment = 2, .synced_offset = UINT64_C(5) * PIECE};

    assert_int_equal(pieces_dropped_by_start(*state, 7, last), 3);
    last.synced_offset -= LOG_ALIGN;
    assert_int_equal(pieces_dropped_by_start(*state, 7, last), 4);
    /* A value may hold a chunk of another store. */
    assert_int_equal(pieces_dropped_by_start(*state, 8, last), 8);
    last.synced_segment = 1;
    assert_int_equal(pieces_dropped_by_start(*state, 7, last), 8);
}

/* As if a write had just been slow. */
static void use_write_helper(struct fixture *fixture)
{
    assert_int_equal(worker_start(&fixture->disk.writer, fixture->loop), 0);
    fixture->disk.writes.has_helper = true;
    fixture->disk.writes.until_us = UINT64_MAX;
}

static void test_writes_that_wait_for_the_helper_are_joined(void **state)
{
    struct fixture *fixture = *state;

    use_write_helper(fixture);
    for (uint64_t i = 0; i < 4; i++) {
        const struct effect effect = {
            .kind = EFFECT_DISK_WRITE, .write = i + 1, .file = 3, .offset = i};

        disk_write(&fixture->disk, &effect, bytes_of(&"abcd"[i], 1));
    }
    disk_turn_end(&fixture->disk, true);
    assert_false(fixture->disk.syncing); /* nothing counts as written yet */
    expect(fixture, EVENT_WRITTEN, 1);
    expect(fixture, EVENT_WRITTEN, 4);
    disk_turn_end(&fixture->disk, true);
    expect(fixture, EVENT_SYNCED, 4);
    read_at(fixture, 3, 0, 4);
    expect_read(fixture, "abcd");
}

/* The core repeats these writes under the same numbers, so a report would be taken for theirs. */
static void test_writes_that_were_dropped_after_a_failed_sync_are_not_reported(void **state)
{
    struct fixture *fixture = *state;

    use_write_helper(fixture);
    write_at(fixture, 1, 3, "one");
    write_at(fixture, 2, 4, "two");
    disk_drop_writes(&fixture->disk);
    write_at(fixture, 1, 5, "one again");
    expect(fixture, EVENT_WRITTEN, 1);
    read_at(fixture, 5, 0, 9);
    expect_read(fixture, "one again");
    write_at(fixture, 2, 6, "two again");
    expect(fixture, EVENT_WRITTEN, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(test_a_write_is_told_and_can_be_read),
        TEST(test_a_new_segment_has_the_space_told),
        TEST(test_no_more_segments_stay_open_than_may),
        TEST(test_syncs_when_someone_waits),
        TEST(test_zeroes_ahead_change_no_byte_of_the_file),
        TEST(test_syncs_when_a_write_is_old),
        TEST(test_a_sync_says_nothing_of_what_came_after_it_began),
        TEST(test_after_a_failed_write_none_is_carried_out_until_it_comes_again),
        TEST(test_a_failed_sync_is_not_tried_again_on_that_file),
        TEST(test_nothing_of_a_new_segment_is_synced_before_its_name),
        TEST(test_what_is_in_doubt_may_come_again_under_a_new_number),
        TEST(test_a_read_past_the_end_is_short_and_of_nothing_an_error),
        TEST(test_large_reads_go_to_the_helper_one_by_one),
        TEST(test_a_small_read_does_not_wait_behind_large_ones),
        TEST(test_the_disk_hears_of_all_reads_before_the_helper_waits_for_one),
        TEST(test_records_that_were_cached_meanwhile_do_not_go_to_the_helper),
        TEST(test_every_read_of_a_busy_turn_is_answered),
        TEST(test_what_was_found_in_memory_is_known_until_the_thread_waits),
        TEST(test_the_mapping_is_not_read_during_the_pause_after_a_fault),
        TEST(test_an_unlinked_segment_is_gone_and_its_reads_are_not),
        TEST(test_a_few_reads_wait_for_others_to_join_them),
        TEST(test_a_segment_may_be_unlinked_before_it_is_read),
        TEST(test_only_who_reads_on_is_read_ahead_for),
        TEST(test_only_segments_are_listed_by_id),
        TEST(test_a_start_saves_cached_pages_that_are_not_known_to_be_synced),
        TEST(test_a_start_compares_a_segment_only_behind_its_last_sync),
        TEST(test_writes_that_wait_for_the_helper_are_joined),
        TEST(test_writes_that_were_dropped_after_a_failed_sync_are_not_reported),
#undef TEST
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

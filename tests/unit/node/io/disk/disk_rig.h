/* SPDX-License-Identifier: Apache-2.0
 *
 * A disk with real files, in a directory of its own. What syncs and allocates is the test's, so
 * that it can fail. */
#pragma once

#include "node/io/disk/disk.h"
#include "proto/base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

enum {
    SEGMENT_SIZE = 1 << 16,
    BUSY_READS = DISK_TURN_READS_MAX + 100,
    EVENTS_MAX = BUSY_READS + 100,
    TURNS_MAX = 10000,
};

struct fixture {
    struct feed feed;
    struct disk disk;
    struct ev_loop *loop;
    char path[64];
    int directory;
    unsigned count, seen, spaces;
    struct event space; /* the last EVENT_DISK_SPACE */
    struct event events[EVENTS_MAX];
};

static atomic_int sync_error;
static atomic_uint syncs;

int fdatasync(int)
{
    atomic_fetch_add(&syncs, 1);
    errno = atomic_load(&sync_error);
    return errno ? -1 : 0;
}

static atomic_uint reads_ahead;
static void (*on_cache_drop)(int fd);

int posix_fadvise(int fd, off_t offset, off_t len, int advise)
{
    if (advise == POSIX_FADV_DONTNEED && on_cache_drop) {
        on_cache_drop(fd);
        return 0;
    }
    if (advise == POSIX_FADV_RANDOM)
        return 0;
    assert(offset <= INT64_MAX - len && advise == POSIX_FADV_WILLNEED); /* on any thread */
    reads_ahead += offset > 0;
    return 0;
}

static atomic_int directory_error;

int fsync(int)
{
    errno = atomic_load(&directory_error);
    return errno ? -1 : 0;
}

static atomic_int allocation_error;
static atomic_bool allocates_sparsely; /* as ZFS does */

int fallocate(int fd, int mode, off_t offset, off_t len)
{
    errno = atomic_load(&allocation_error);
    if (errno)
        return -1;
    assert_int_equal(mode, 0);
    if (atomic_load(&allocates_sparsely))
        return ftruncate(fd, offset + len);
    errno = posix_fallocate(fd, offset, len);
    return errno ? -1 : 0;
}

static void on_event(struct feed *feed, struct event *event)
{
    struct fixture *fixture = CONTAINER_OF(feed, struct fixture, feed);
    struct event *kept = &fixture->events[fixture->count];

    if (event->kind == EVENT_DISK_SPACE) {
        assert_in_range(event->free_bytes, 0, event->total_bytes);
        fixture->spaces++;
        fixture->space = *event;
        return;
    }
    assert_true(fixture->count++ < EVENTS_MAX);
    *kept = *event;
    kept->bytes.data = mem_copy(event->bytes.data, event->bytes.size);
}

static void start_with(struct fixture *fixture, uint64_t segment_size)
{
    assert_int_equal(
        disk_init(&fixture->disk, fixture->directory, segment_size, fixture->loop, &fixture->feed),
        0);
}

static void start(struct fixture *fixture)
{
    start_with(fixture, SEGMENT_SIZE);
}

static int setup(void **state)
{
    struct fixture *fixture = mem_alloc(sizeof(*fixture));

    (void)snprintf(fixture->path, sizeof(fixture->path), "/tmp/shoal-test-disk-XXXXXX");
    assert_non_null(mkdtemp(fixture->path));
    fixture->directory = open(fixture->path, O_RDONLY | O_DIRECTORY);
    assert_true(fixture->directory >= 0);
    fixture->feed.event = on_event;
    fixture->loop = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV);
    assert_non_null(fixture->loop);
    atomic_store(&sync_error, 0);
    atomic_store(&syncs, 0);
    reads_ahead = 0;
    atomic_store(&directory_error, 0);
    atomic_store(&allocation_error, 0);
    atomic_store(&allocates_sparsely, false);
    start(fixture);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    char name[SEGMENT_NAME_SIZE];

    assert_true(disk_fini(&fixture->disk));
    ev_loop_destroy(fixture->loop);
    for (unsigned i = 0; i < fixture->count; i++)
        mem_free((void *)fixture->events[i].bytes.data);
    for (uint64_t id = 0; id < 20; id++) {
        segment_name(id, name);
        (void)unlinkat(fixture->directory, name, 0);
        (void)unlinkat(fixture->directory, name, AT_REMOVEDIR);
        (void)snprintf(name, sizeof(name), "spare-%u", (unsigned)id);
        (void)unlinkat(fixture->directory, name, 0);
    }
    (void)close(fixture->directory);
    assert_int_equal(rmdir(fixture->path), 0);
    mem_free(fixture);
    return 0;
}

static void write_at(struct fixture *fixture, uint64_t write, uint64_t file, const char *text)
{
    struct effect effect = {.kind = EFFECT_DISK_WRITE, .write = write, .file = file};

    disk_write(&fixture->disk, &effect, bytes_of_string(text));
}

/* The event that comes next; waits for it. */
static const struct event *next(struct fixture *fixture)
{
    for (unsigned i = 0; fixture->seen == fixture->count; i++) {
        assert_true(i < TURNS_MAX);
        (void)ev_run(fixture->loop, EVRUN_ONCE);
    }
    return &fixture->events[fixture->seen++];
}

static void expect(struct fixture *fixture, enum event_kind kind, uint64_t write)
{
    const struct event *event = next(fixture);

    assert_int_equal(event->kind, kind);
    assert_int_equal(event->write, write);
}

static void begin_read(struct fixture *fixture, uint64_t file, uint64_t offset, uint64_t size)
{
    struct effect effect = {
        .kind = EFFECT_DISK_READ, .to = 77, .file = file, .offset = offset, .size = size};

    disk_read(&fixture->disk, &effect);
}

/* As the loop does. */
static void carry_out_reads(struct fixture *fixture, bool all)
{
    struct event event;

    while (disk_next_read(&fixture->disk, all, &event))
        on_event(&fixture->feed, &event);
}

static void read_at(struct fixture *fixture, uint64_t file, uint64_t offset, uint64_t size)
{
    begin_read(fixture, file, offset, size);
    carry_out_reads(fixture, true);
}

static void expect_read(struct fixture *fixture, const char *text)
{
    const struct event *event = next(fixture);

    assert_int_equal(event->kind, EVENT_DISK_READ);
    assert_int_equal(event->from, 77);
    assert_int_equal(event->error, 0);
    assert_int_equal(event->bytes.size, strlen(text));
    assert_memory_equal(event->bytes.data, text, strlen(text));
}

static bool segment_pool_busy(const struct fixture *fixture)
{
    for (unsigned slot = 0; slot < SPARES_MAX; slot++) {
        if (fixture->disk.segments.spares.at[slot] == SPARE_RESERVED)
            return true;
    }
    return false;
}

/* Waits for the helper thread. */
static void expect_gone(struct fixture *fixture, uint64_t file)
{
    char name[SEGMENT_NAME_SIZE];

    segment_name(file, name);
    for (unsigned i = 0;
         faccessat(fixture->directory, name, F_OK, 0) == 0 || segment_pool_busy(fixture); i++) {
        assert_true(i < TURNS_MAX);
        (void)ev_run(fixture->loop, EVRUN_ONCE);
    }
}

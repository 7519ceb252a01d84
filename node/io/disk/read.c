/* SPDX-License-Identifier: Apache-2.0
 *
 * Carries out the reads of disk.h, on the loop if they do not block, and otherwise on a helper
 * thread. */
#include "node/io/clock.h"
#include "node/io/disk/disk.h"
#include "node/io/log.h"
#include "proto/base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/uio.h>
#include <unistd.h>

enum {
    TURN_READ_BYTES_MAX = 8 << 20,
    SMALL_READ_SIZE = 16 << 10, /* a read up to this size is exempt from that limit */
    HELPER_READS_MAX = 32,      /* the most reads that the helper has at once, each with a buffer */
    HELPER_BYTES_MAX = 16 << 20, /* the limit on those buffers; a larger read runs alone */
    SCRATCH_KEPT_MAX = 1 << 20,
    /* A mapped read that is faster than this cannot have waited for a disk. */
    MAPPED_SLOW_US = 10,
    /* The speed of copying. A large read is allowed this much time on top of MAPPED_SLOW_US. */
    COPIED_BYTES_PER_US = 4096,
    READ_AHEAD_FROM = 1 << 20,
    READ_AHEAD_SIZE = 8 << 20,
    PAGE_BYTES = 4096,
    BLOCK_LEAD = 16 << 10, /* The next block is fetched when a read comes this close to it. */
};

struct read_job {
    struct job job;
    struct disk *disk;
    struct segment *segment;
    uint64_t tag, offset, size, begun_us;
    bool in_order;
    int error;
    uint8_t *data;
    size_t got;
    struct read_job *next;   /* while it waits for the helper */
    struct read_job *behind; /* atomic: the helper's next read; only the loop sets it */
    bool announced;          /* only the helper uses it */
};

/* Asks the kernel to begin the reads that are queued behind this one. The disk then works on all of
 * them, although the helper waits for one at a time. On older kernels, the loop's attempt with
 * RWF_NOWAIT has not begun them. */
static void announce_later_reads(struct read_job *read)
{
    while ((read = __atomic_load_n(&read->behind, __ATOMIC_ACQUIRE))) {
        if (!read->announced) {
            (void)posix_fadvise(read->segment->fd, (off_t)read->offset, (off_t)read->size,
                                POSIX_FADV_WILLNEED);
        }
        read->announced = true;
    }
}

static void run_read(struct job *job)
{
    struct read_job *read = CONTAINER_OF(job, struct read_job, job);

    announce_later_reads(read);
    while (read->got < read->size) {
        ssize_t got = pread(read->segment->fd, read->data + read->got, read->size - read->got,
                            (off_t)(read->offset + read->got));

        if (got < 0 && errno == EINTR)
            continue;
        if (got < 0)
            read->error = errno;
        if (got <= 0)
            return;
        read->got += (size_t)got;
    }
}

static void start_reads(struct disk *disk)
{
    const uint64_t bytes_max =
        MIN(disk->helper_bytes_max ? disk->helper_bytes_max : UINT64_MAX, HELPER_BYTES_MAX);
    struct job_list started = {0};

    while (disk->first_read && disk->helper_reads < HELPER_READS_MAX) {
        struct read_job *read = disk->first_read;

        if (disk->helper_reads > 0 && disk->helper_bytes + read->size > bytes_max)
            break; /* the loop handles all these results in one turn */
        disk->first_read = read->next;
        disk->counters.reads_elsewhere++;
        disk->helper_reads++;
        disk->helper_bytes += read->size;
        read->data = mem_resize(NULL, read->size, 1);
        if (disk->last_started)
            __atomic_store_n(&disk->last_started->behind, read, __ATOMIC_RELEASE);
        disk->last_started = read;
        job_list_add(&started, &read->job);
    }
    worker_add_all(&disk->reader, started);
}

/* Tries to read through the mapping. The kernel evicts pages without notice, and only a slow read
 * reveals that. The loop then uses system calls for a while, because more pages may have been
 * evicted. */
static bool read_mapped(struct disk *disk, const struct coming_read *read)
{
    const uint64_t begun_us = clock_us();
    const uint64_t slow_us = MAPPED_SLOW_US + read->size / COPIED_BYTES_PER_US;

    if (fault_backoff_is_paused(&disk->faults, begun_us) ||
        !mapped_segment_read(&read->segment->window, read->offset, read->size, disk->scratch.data))
        return false;
    if (clock_us() >= begun_us + slow_us && disk_detect_major_fault(disk))
        fault_backoff_note(&disk->faults, clock_us());
    return true;
}

/* Reads into `disk->scratch` without waiting. Returns false unless it gets all the bytes. */
static bool read_now(struct disk *disk, const struct coming_read *read)
{
    struct segment *segment = read->segment;
    struct iovec into;
    bool small = read->size <= SMALL_READ_SIZE;
    ssize_t got;

    if (disk->turn_reads >= DISK_TURN_READS_MAX ||
        (disk->turn_read_bytes >= TURN_READ_BYTES_MAX && !small))
        return false;
    disk->turn_reads++;
    disk->turn_read_bytes += read->size;
    buffer_clear(&disk->scratch);
    buffer_reserve(&disk->scratch, read->size);
    /* A reader in ring order streams through the cache, so its pages will not stay there. */
    if (!read->in_order && read_mapped(disk, read))
        return true;
    into = (struct iovec){.iov_base = disk->scratch.data, .iov_len = read->size};
    got = preadv2(segment->fd, &into, 1, (off_t)read->offset, disk->reads_wait ? 0 : RWF_NOWAIT);
    if (got < 0 && errno == EOPNOTSUPP && !disk->reads_wait) {
        __atomic_store_n(&disk->reads_wait, true, __ATOMIC_RELAXED); /* setup_watch.c reads it */
        log_write(LOG_WARNING, "reads-wait reason=\"the store's file system cannot say whether a "
                               "read would wait: slow reads will delay other requests\"");
        got = preadv2(segment->fd, &into, 1, (off_t)read->offset, 0);
    }
    if (got < 0 || (uint64_t)got != read->size)
        return false;
    if (!read->in_order)
        mapped_segment_mark_resident(&segment->window, read->offset, read->size);
    return true;
}

static void finish_read(struct read_job *read, struct bytes bytes)
{
    segment_release(read->segment);
    feed_event(read->disk->feed,
               (struct event){.kind = EVENT_DISK_READ,
                              .from = read->tag,
                              .bytes = bytes,
                              .error = read->error,
                              .took_us = MAX(clock_us() - read->begun_us, UINT64_C(1))});
    mem_free(read->data);
    mem_free(read);
}

/* A reader in ring order asks for hundreds of records at once, and they lie in a few blocks. Once
 * the helper has waited for a block, the other records in it are cached. So the loop reads those
 * itself, instead of passing them through the helper in portions of HELPER_READS_MAX. */
static void finish_cached_reads(struct disk *disk)
{
    struct read_job *read;

    while ((read = disk->first_read) && read->in_order &&
           read_now(disk, &(struct coming_read){.segment = read->segment,
                                                .offset = read->offset,
                                                .size = read->size,
                                                .in_order = true})) {
        disk->first_read = read->next;
        disk->counters.reads_here++;
        finish_read(read, bytes_of(disk->scratch.data, read->size));
    }
}

static void done_read(struct job *job)
{
    struct read_job *read = CONTAINER_OF(job, struct read_job, job);
    struct disk *disk = read->disk;

    if (disk->last_started == read)
        disk->last_started = NULL;
    disk->helper_reads--;
    disk->helper_bytes -= read->size;
    finish_read(read, bytes_of(read->data, read->error ? 0 : read->got));
    finish_cached_reads(disk);
    start_reads(disk);
}

static void queue_for_helper(struct disk *disk, const struct coming_read *coming)
{
    struct read_job *read = mem_alloc(sizeof(*read));

    *read = (struct read_job){.job = {.run = run_read, .done = done_read},
                              .disk = disk,
                              .segment = coming->segment,
                              .tag = coming->tag,
                              .offset = coming->offset,
                              .size = coming->size,
                              .in_order = coming->in_order,
                              .begun_us = clock_us()};
    if (disk->first_read)
        disk->last_read->next = read;
    else
        disk->first_read = read;
    disk->last_read = read;
}

/* Recovery and compaction read a segment sequentially. So the disk reads ahead while the store
 * works on the last result. A single large value does not trigger that. The size is an upper bound:
 * the kernel reads at most the larger of the device's read_ahead_kb and max_sectors_kb. Asking for
 * the rest in further calls would gain little, and each call holds up the loop while it is
 * submitted. */
static void read_ahead(const struct coming_read *read)
{
    struct segment *segment = read->segment;
    uint64_t end = read->offset + read->size;

    if (read->size < READ_AHEAD_FROM)
        return;
    if (read->offset <= segment->read_to && end > segment->read_to)
        (void)posix_fadvise(segment->fd, (off_t)end, READ_AHEAD_SIZE, POSIX_FADV_WILLNEED);
    segment->read_to = end;
}

/* Fetches fixed-size blocks for a reader that goes through the keys in ring order. Such a reader
 * advances through many sorted stretches of the log at once, and needs page cache for each. The
 * kernel's own read-ahead may take megabytes for one stretch, and would evict what it has read for
 * the others. Requesting a cached block costs only the system call, and only a read that reaches a
 * new page makes that call. */
static void fetch_blocks(const struct coming_read *read)
{
    struct segment *segment = read->segment;
    const uint64_t end = read->offset + read->size;
    const uint64_t from = read->offset - read->offset % DISK_BLOCK_SIZE;
    const uint64_t to = ((end + BLOCK_LEAD) / DISK_BLOCK_SIZE + 1) * DISK_BLOCK_SIZE;

    if (segment->by_blocks != read->in_order) {
        segment->by_blocks = read->in_order;
        (void)posix_fadvise(segment->fd, 0, 0,
                            read->in_order ? POSIX_FADV_RANDOM : POSIX_FADV_NORMAL);
    }
    if (read->in_order && read->size < DISK_BLOCK_SIZE / 2 &&
        read->offset / PAGE_BYTES != end / PAGE_BYTES)
        (void)posix_fadvise(segment->fd, (off_t)from, (off_t)(to - from), POSIX_FADV_WILLNEED);
}

void disk_read(struct disk *disk, const struct effect *effect)
{
    struct coming_reads *coming = &disk->coming;
    struct coming_read read = {.tag = effect->to,
                               .offset = effect->offset,
                               .size = effect->size,
                               .in_order = effect->in_order};
    bool created;

    read.error = -segments_open(&disk->segments, effect->file, false, &read.segment, &created);
    if (read.error == 0) {
        read.segment->users++;
        read_ahead(&read);
        if (read.in_order || read.segment->by_blocks)
            fetch_blocks(&read);
    }
    if (coming->count == coming->capacity) {
        coming->capacity = MAX(16U, coming->capacity * 2);
        coming->at = mem_resize(coming->at, coming->capacity, sizeof(*coming->at));
    }
    coming->at[coming->count++] = read;
}

/* Prefetches the bytes of the next few reads into the processor's cache. */
static void prefetch_reads(struct coming_reads *coming)
{
    unsigned end = MIN(coming->count, coming->next + DISK_READS_TOGETHER);

    for (; coming->fetched < end; coming->fetched++) {
        const struct coming_read *read = &coming->at[coming->fetched];

        if (read->segment && !read->in_order)
            mapped_segment_prefetch(&read->segment->window, read->offset, read->size);
    }
}

/* Returns NULL if no read is queued, or so few that they should wait for more. */
static const struct coming_read *next_queued_read(struct coming_reads *coming, bool all)
{
    unsigned left = coming->count - coming->next;

    if (left == 0)
        coming->count = coming->next = coming->fetched = 0;
    if (left == 0 || (!all && coming->next == coming->fetched && left < DISK_READS_TOGETHER))
        return NULL;
    if (coming->next == coming->fetched)
        prefetch_reads(coming);
    return &coming->at[coming->next++];
}

bool disk_next_read(struct disk *disk, bool all, struct event *ret_event)
{
    const struct coming_read *read;

    if (disk->scratch.capacity > SCRATCH_KEPT_MAX)
        buffer_fini(&disk->scratch);
    while ((read = next_queued_read(&disk->coming, all))) {
        *ret_event =
            (struct event){.kind = EVENT_DISK_READ, .from = read->tag, .error = read->error};
        if (read->error)
            return true;
        if (read_now(disk, read)) {
            disk->counters.reads_here++;
            segment_release(read->segment);
            ret_event->bytes = bytes_of(disk->scratch.data, read->size);
            return true;
        }
        queue_for_helper(disk, read);
    }
    if (all && disk->first_read) /* start them together, to wake the helper only once */
        start_reads(disk);
    return false;
}

void disk_drop_reads(struct disk *disk)
{
    struct coming_reads *coming = &disk->coming;

    for (; coming->next < coming->count; coming->next++) {
        if (coming->at[coming->next].segment)
            segment_release(coming->at[coming->next].segment);
    }
    mem_free(coming->at);
    *coming = (struct coming_reads){0};
    while (disk->first_read) {
        struct read_job *read = disk->first_read;

        disk->first_read = read->next;
        segment_release(read->segment);
        mem_free(read);
    }
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/disk.h"

#include "node/io/clock.h"
#include "node/io/log.h"
#include "proto/base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

enum { STOP_S = 10, LOOKS_PER_SEGMENT = 16 /* at the free space, where it is short */ };
static const double background_sync_s = 0.1, space_s = 1., waits_check_s = 0.02;

struct sync_item {
    struct segment *segment;
    int error;
};

struct sync_job {
    struct job job;
    struct disk *disk;
    uint64_t target;
    bool directory;
    int error;
    uint64_t took_us;
    unsigned count;
    struct sync_item items[];
};

struct unlink_job {
    struct job job;
    struct disk *disk;
    uint64_t id;
    struct segment *held; /* open until the name is gone; may be NULL */
    int slot;             /* of the spare that it becomes; -1: none is wanted */
    bool kept;
    int error;
};

static void on_background(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop;
    (void)events;
    CONTAINER_OF(timer, struct disk, background)->sync_overdue = true;
}

static void on_space(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop;
    (void)events;
    disk_tell_space(CONTAINER_OF(timer, struct disk, space));
}

int disk_init(struct disk *disk, int store, uint64_t segment_size, struct ev_loop *loop,
              struct feed *feed)
{
    int r;

    *disk = (struct disk){.loop = loop, .feed = feed, .store = store, .loops = 1};
    mapped_segment_start();
    segments_init(&disk->segments, store, segment_size);
    ev_timer_init(&disk->background, on_background, background_sync_s, 0.);
    ev_timer_init(&disk->space, on_space, space_s, space_s);
    r = worker_start(&disk->syncer, loop);
    if (r < 0)
        return r;
    r = worker_start(&disk->reader, loop);
    if (r < 0)
        return r;
    return worker_start(&disk->closer, loop);
}

/* The descriptor's write, or why it cannot be carried out. */
static int write_segment(struct disk *disk, const struct effect *effect, struct bytes bytes,
                         bool *ret_created)
{
    struct segment *segment;
    int r = segments_open(&disk->segments, effect->file, true, &segment, ret_created);

    if (r < 0)
        return r;
    if (*ret_created)
        disk->directory_unsynced = true;
    if (segment->sync_failed)
        return -EIO;
    segment->unsynced = true;
    r = segment_write(segment, effect->offset, bytes);
    if (r == 0)
        mapped_segment_note(&segment->window, effect->offset, bytes.size);
    if (r == 0 && effect->file < STORE_CHECKPOINT) {
        disk->log_file = effect->file;
        disk->log_end = effect->offset + bytes.size;
    }
    return r;
}

static bool lacks_space(int r)
{
    return r == -ENOSPC || r == -EDQUOT;
}

/* The log may take the space of any loop's spares. A checkpoint can be done without. */
static int write_with_room(struct disk *disk, const struct effect *effect, struct bytes bytes,
                           bool *ret_created)
{
    int r;

    if (bytes.size == 0)
        return 0;
    if (effect->offset == 0)
        disk_prepare_file(disk);
    do
        r = write_segment(disk, effect, bytes, ret_created);
    while (lacks_space(r) && effect->file < STORE_CHECKPOINT && disk->data &&
           data_dir_make_room(disk->data, disk->store));
    return r;
}

static void write_failed(struct disk *disk, const struct effect *effect, int r)
{
    const char *hint = "";

    if (lacks_space(r))
        hint = " hint=\"make room on this disk: writes then go on\"";
    else if (r == -EFBIG)
        hint = " hint=\"raise the file size limit (ulimit -f, LimitFSIZE)\"";
    if (!disk->write_failed || !lacks_space(r)) /* not for each new attempt */
        log_write(LOG_ERROR, "write-failed segment=%" PRIx64 " write=%" PRIu64 " error=\"%s\"%s",
                  effect->file, effect->write, strerror(-r), hint);
    disk->write_failed = true;
    disk->counters.writes_failed++;
    feed_event(disk->feed,
               (struct event){.kind = EVENT_WRITE_FAILED, .write = effect->write, .error = -r});
}

/* After a failed sync what is in doubt may come again under its old numbers. */
static bool in_order(const struct disk *disk, uint64_t write)
{
    if (disk->in_doubt)
        return write > disk->synced && write <= disk->written + 1;
    return write == disk->written + 1;
}

void disk_write(struct disk *disk, const struct effect *effect, struct bytes bytes)
{
    uint64_t begun_us = clock_us();
    bool created = false;
    int r;

    if (!in_order(disk, effect->write)) {
        /* The core had not yet heard of the failure when it sent this. */
        assert(disk->write_failed || disk->in_doubt);
        return;
    }
    r = write_with_room(disk, effect, bytes, &created);
    if (r < 0) {
        write_failed(disk, effect, r);
        return;
    }
    histogram_add(&disk->counters.write_us, &histogram_time, clock_us() - begun_us);
    disk->counters.write_bytes += bytes.size;
    disk->write_failed = false;
    disk->in_doubt = false;
    disk->written = effect->write;
    if (!ev_is_active(&disk->background)) {
        ev_timer_set(&disk->background, background_sync_s, 0.);
        ev_timer_start(disk->loop, &disk->background);
    }
    feed_event(disk->feed, (struct event){.kind = EVENT_WRITTEN, .write = disk->written});
    /* A fast writer fills a small disk between two turns of the timer. */
    if (created || (disk->segments.space != SEGMENTS_AMPLE &&
                    disk->counters.write_bytes - disk->told_at_bytes >=
                        disk->segments.size / LOOKS_PER_SEGMENT))
        disk_tell_space(disk);
}

static void run_unlink(struct job *job)
{
    struct unlink_job *unlinking = CONTAINER_OF(job, struct unlink_job, job);
    char name[SEGMENT_NAME_SIZE];

    segment_name(unlinking->id, name);
    unlinking->kept = unlinking->slot >= 0 && segment_pool_keep(&unlinking->disk->segments.spares,
                                                                unlinking->slot, name) == 0;
    if (unlinking->kept)
        return;
    if (unlinkat(unlinking->disk->store, name, 0) < 0 && errno != ENOENT)
        unlinking->error = errno;
}

static void done_unlink(struct job *job)
{
    struct unlink_job *unlinking = CONTAINER_OF(job, struct unlink_job, job);

    if (unlinking->slot >= 0)
        segment_pool_done(&unlinking->disk->segments.spares, unlinking->slot, unlinking->kept);
    if (unlinking->error) {
        log_write(LOG_ERROR, "unlink-failed segment=%" PRIx64 " error=\"%s\"", unlinking->id,
                  strerror(unlinking->error));
    }
    if (unlinking->held)
        segment_release(unlinking->held);
    mem_free(unlinking);
}

/* An unlink is fast while the file is open, because only the last close frees its blocks. On a disk
 * that is short of space the unlink does that, so that the space is there before the next sync. */
static struct segment *hold_for_closer(struct disk *disk, uint64_t file)
{
    struct segment *segment;
    bool created;

    if (disk->segments.space != SEGMENTS_AMPLE ||
        segments_open(&disk->segments, file, false, &segment, &created) < 0)
        return NULL;
    segment->closer = &disk->closer;
    segment->users++;
    return segment;
}

void disk_unlink(struct disk *disk, const struct effect *effect)
{
    struct unlink_job *unlinking = mem_alloc(sizeof(*unlinking));
    struct segment *held = hold_for_closer(disk, effect->file);
    bool again = segments_forget(&disk->segments, effect->file) &&
                 effect->file < STORE_CHECKPOINT && disk_wants_spare(disk);

    *unlinking =
        (struct unlink_job){.job = {.run = run_unlink, .done = done_unlink},
                            .disk = disk,
                            .id = effect->file,
                            .held = held,
                            .slot = again ? segment_pool_reserve(&disk->segments.spares) : -1};
    worker_add(&disk->syncer, &unlinking->job);
    /* Compaction drops records because this file is gone. The next sync runs behind this job, and
     * syncs the directory first. */
    disk->directory_unsynced = true;
}

static void run_sync(struct job *job)
{
    struct sync_job *sync = CONTAINER_OF(job, struct sync_job, job);
    uint64_t begun_us = clock_us();

    /* The names first: what is in a new segment must not outlive its name (segment_pool.h). */
    if (sync->directory && fsync(sync->disk->store) < 0) {
        sync->error = errno;
        return;
    }
    for (unsigned i = 0; i < sync->count; i++) {
        if (fdatasync(sync->items[i].segment->fd) < 0)
            sync->error = sync->items[i].error = errno;
    }
    sync->took_us = clock_us() - begun_us;
}

static void sync_failed(struct disk *disk, const struct sync_job *sync)
{
    disk->counters.syncs_failed++;
    disk->in_doubt = true;
    disk->directory_unsynced = disk->directory_unsynced || sync->directory;
    log_write(LOG_ERROR, "sync-failed write=%" PRIu64 " error=\"%s\"", sync->target,
              strerror(sync->error));
    feed_event(
        disk->feed,
        (struct event){.kind = EVENT_SYNC_FAILED, .write = sync->target, .error = sync->error});
}

static void done_sync(struct job *job)
{
    struct sync_job *sync = CONTAINER_OF(job, struct sync_job, job);
    struct disk *disk = sync->disk;

    disk->syncing = false;
    for (unsigned i = 0; i < sync->count; i++) {
        struct segment *segment = sync->items[i].segment;

        if (sync->items[i].error)
            segment->sync_failed = true;
        else if (sync->error)
            segment->unsynced = true;
        segment_release(segment);
    }
    if (sync->error) {
        sync_failed(disk, sync);
    } else {
        histogram_add(&disk->counters.sync_us, &histogram_time, sync->took_us);
        disk->synced = sync->target;
        feed_event(disk->feed, (struct event){.kind = EVENT_SYNCED, .write = disk->synced});
    }
    mem_free(sync);
}

static void start_sync(struct disk *disk)
{
    size_t items_size = disk->segments.count * sizeof(struct sync_item);
    struct sync_job *sync = mem_alloc(sizeof(*sync) + items_size);

    sync->job = (struct job){.run = run_sync, .done = done_sync};
    sync->disk = disk;
    sync->target = disk->written;
    sync->directory = disk->directory_unsynced;
    for (unsigned i = 0; i < disk->segments.count; i++) {
        struct segment *segment = disk->segments.at[i];

        if (!segment->unsynced || segment->sync_failed)
            continue;
        segment->unsynced = false;
        segment->users++;
        sync->items[sync->count++] = (struct sync_item){.segment = segment};
    }
    disk->directory_unsynced = false;
    disk->syncing = true;
    disk->sync_overdue = false;
    ev_timer_stop(disk->loop, &disk->background);
    worker_add(&disk->syncer, &sync->job);
}

/* A major page fault means that memory is short, so no mapped page counts as resident any more. */
bool disk_has_waited(struct disk *disk)
{
    struct rusage usage;

    disk->waits_checked = ev_now(disk->loop);
    if (getrusage(RUSAGE_THREAD, &usage) < 0 || usage.ru_majflt == disk->waits)
        return false;
    disk->waits = usage.ru_majflt;
    for (unsigned i = 0; i < disk->segments.count; i++)
        mapped_segment_forget(&disk->segments.at[i]->window);
    return true;
}

void disk_turn_end(struct disk *disk, bool sync_wanted)
{
    if (ev_now(disk->loop) >= disk->waits_checked + waits_check_s)
        (void)disk_has_waited(disk);
    disk->turn_reads = 0;
    disk->turn_read_bytes = 0;
    if (disk->syncing || disk->in_doubt || disk->synced == disk->written)
        return;
    if (sync_wanted || disk->sync_overdue)
        start_sync(disk);
}

bool disk_fini(struct disk *disk)
{
    bool stopped = worker_stop(&disk->syncer, STOP_S);

    disk_drop_reads(disk);
    stopped = worker_stop(&disk->reader, STOP_S) && stopped;
    stopped = worker_stop(&disk->closer, STOP_S) && stopped; /* the others give it work */
    ev_timer_stop(disk->loop, &disk->background);
    ev_timer_stop(disk->loop, &disk->space);
    if (!stopped)
        return false;
    segments_fini(&disk->segments);
    buffer_fini(&disk->scratch);
    return true;
}

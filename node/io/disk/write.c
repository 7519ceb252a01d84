/* SPDX-License-Identifier: Apache-2.0
 *
 * Carries out the writes of disk.h. A write to the page cache takes microseconds, so the loop does
 * it itself. But the kernel makes a writer wait if the disk is throttled or cannot keep up, and the
 * loop would then answer nobody, not even to forward a request to a healthy node. So while writes
 * are slow, a helper thread does them, and all that arrive meanwhile are joined into one. */
#include "node/io/clock.h"
#include "node/io/disk/disk.h"
#include "node/io/log.h"
#include "proto/base/memory.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

enum {
    LOOKS_PER_SEGMENT = 16, /* how often the free space is checked when it is short */
    SLOW_US = 20000,        /* two writes in a row that are this slow mean a slow disk */
    VERY_SLOW_US = 100000,  /* a single write this slow is enough */
    HELPER_US = 10000000,   /* how long the helper keeps writing after a slow write */
    JOINED_SIZE_MAX = 4 << 20,
};

/* One or more writes with consecutive numbers, to one stretch of one file. */
struct write {
    uint64_t first, last; /* their numbers */
    uint64_t file, offset;
    struct bytes bytes;
    struct segment *segment; /* NULL: not opened, or there are no bytes */
    bool created;
    bool took_spare_space; /* a spare was removed to make room for it */
    int result;            /* 0 or -errno */
    uint64_t took_us;
};

struct write_job {
    struct job job;
    struct disk *disk;
    struct write_job *next;
    struct write write;
    struct buffer copy; /* a copy of the bytes to be written */
    bool dropped;       /* a sync has failed meanwhile, so the core repeats these writes */
};

/* --- the steps of a write, on the loop and with the helper alike --- */

static void open_file(struct disk *disk, struct write *write)
{
    bool created = false;

    write->segment = NULL;
    write->result = 0;
    if (write->bytes.size == 0)
        return;
    write->result = segments_open(&disk->segments, write->file, true, &write->segment, &created);
    write->created |= created;
    disk->directory_unsynced |= created;
    if (created)
        file_tally_made(&disk->files, write->file, write->segment->fd);
    if (write->result == 0 && write->segment->sync_failed)
        write->result = -EIO;
    if (write->result == 0)
        disk_prepare_write(disk, write->segment, write->took_spare_space);
}

/* The only step that may run on the helper thread. */
static void write_bytes(struct write *write)
{
    if (write->result == 0 && write->segment)
        write->result = segment_write(write->segment, write->offset, write->bytes);
}

static bool lacks_space(int r)
{
    return r == -ENOSPC || r == -EDQUOT;
}

/* Removes a spare of any loop if the log lacks space. A checkpoint is not worth that. */
static bool free_spare_for_retry(const struct disk *disk, struct write *write)
{
    write->took_spare_space = lacks_space(write->result) && write->file < STORE_CHECKPOINT &&
                              disk->data && data_dir_make_room(disk->data, disk->store);
    return write->took_spare_space;
}

static void note_duration(struct disk *disk, uint64_t took_us)
{
    struct slow_writes *writes = &disk->writes;

    if (took_us >= (writes->last_was_slow ? SLOW_US : VERY_SLOW_US)) {
        writes->has_helper = writes->has_helper || worker_start(&disk->writer, disk->loop) == 0;
        writes->until_us = writes->has_helper ? clock_us() + HELPER_US : 0;
    }
    writes->last_was_slow = took_us >= SLOW_US;
}

static void report_failure(struct disk *disk, const struct write *write)
{
    const int r = write->result;
    const char *hint = "";

    if (lacks_space(r))
        hint = " hint=\"make room on this disk: writes then go on\"";
    else if (r == -EROFS)
        hint = " hint=\"" DATA_DIR_REMOUNT "\"";
    else if (r == -EFBIG)
        hint = " hint=\"raise the file size limit (ulimit -f, LimitFSIZE)\"";
    /* A full disk is logged once, and not for each attempt. */
    if (!disk->write_failed || !lacks_space(r))
        log_write(LOG_ERROR, "write-failed segment=%" PRIx64 " write=%" PRIu64 " error=\"%s\"%s",
                  write->file, write->first, strerror(-r), hint);
    disk->write_failed = true;
    disk->taken = disk->written;
    disk->counters.writes_failed++;
    feed_event(disk->feed,
               (struct event){.kind = EVENT_WRITE_FAILED, .write = write->first, .error = -r});
}

/* Records a finished write in its segment. A sync may count as covering the bytes only from now
 * on. */
static void note_in_segment(struct disk *disk, const struct write *write)
{
    struct segment *segment = write->segment;

    if (!segment)
        return;
    disk_note_unsynced(disk, segment);
    segment->unsound |= write->result < 0 && !lacks_space(write->result);
    if (write->result < 0)
        return;
    mapped_segment_mark_resident(&segment->window, write->offset, write->bytes.size);
    if (write->file < STORE_CHECKPOINT)
        disk_note_log_end(disk, write->file, write->offset + write->bytes.size);
}

/* The core may emit further writes before this returns. */
static void report(struct disk *disk, const struct write *write)
{
    if (write->result < 0) {
        report_failure(disk, write);
        return;
    }
    histogram_add(&disk->counters.write_us, &histogram_time, write->took_us);
    disk->counters.write_bytes += write->bytes.size;
    disk->write_failed = false;
    disk->written = write->last;
    disk_sync_soon(disk);
    feed_event(
        disk->feed,
        (struct event){.kind = EVENT_WRITTEN, .write = write->last, .took_us = write->took_us});
    /* Check the free space early, because a fast writer can fill a small disk between two periodic
     * checks. */
    if (write->created || (disk->segments.space != SEGMENTS_AMPLE &&
                           disk->counters.write_bytes - disk->told_at_bytes >=
                               disk->segments.size / LOOKS_PER_SEGMENT))
        disk_tell_space(disk);
}

static void prepare_file(struct disk *disk, const struct write *write)
{
    if (write->offset == 0 && write->bytes.size > 0)
        disk_prepare_file(disk);
}

/* --- with the helper --- */

static void free_job(struct write_job *job)
{
    buffer_fini(&job->copy);
    mem_free(job);
}

static void start_job(struct disk *disk, struct write_job *job)
{
    assert(job == disk->writes.first);
    job->write.bytes = buffer_bytes(&job->copy);
    prepare_file(disk, &job->write);
    open_file(disk, &job->write);
    if (job->write.segment)
        job->write.segment->users++;
    worker_add(&disk->writer, &job->job);
}

static void run_job(struct job *base)
{
    struct write *write = &CONTAINER_OF(base, struct write_job, job)->write;
    const uint64_t begun_us = clock_us();

    write_bytes(write);
    write->took_us = clock_us() - begun_us;
}

static void drop_waiting_jobs(struct slow_writes *writes)
{
    for (struct write_job *job = TAKE(writes->first->next), *next; job; job = next) {
        next = job->next;
        free_job(job);
    }
    writes->last = writes->first;
}

static void done_job(struct job *base)
{
    struct write_job *job = CONTAINER_OF(base, struct write_job, job);
    struct disk *disk = job->disk;

    assert(job == disk->writes.first);
    note_duration(disk, job->write.took_us);
    if (!job->dropped)
        note_in_segment(disk, &job->write);
    if (job->write.segment)
        segment_release(TAKE(job->write.segment));
    if (!job->dropped && free_spare_for_retry(disk, &job->write)) {
        start_job(disk, job);
        return;
    }
    if (!job->dropped && job->write.result < 0)
        drop_waiting_jobs(&disk->writes);
    disk->writes.first = job->next;
    if (job->next)
        start_job(disk, job->next);
    if (!job->dropped)
        report(disk, &job->write);
    free_job(job);
}

static bool can_join(const struct write_job *job, const struct write *write)
{
    return write->bytes.size == 0 ||
           (job->write.file == write->file && job->write.offset + job->copy.size == write->offset &&
            job->copy.size < JOINED_SIZE_MAX);
}

static void hand_to_helper(struct disk *disk, const struct write *write)
{
    struct slow_writes *writes = &disk->writes;
    const bool idle = !writes->first;
    struct write_job *job = writes->last;

    if (idle || job == writes->first || !can_join(job, write)) {
        job = mem_alloc(sizeof(*job));
        *job = (struct write_job){
            .job = {.run = run_job, .done = done_job}, .disk = disk, .write = *write};
        *(idle ? &writes->first : &writes->last->next) = job;
        writes->last = job;
    }
    job->write.last = write->last;
    buffer_append(&job->copy, write->bytes.data, write->bytes.size);
    if (idle)
        start_job(disk, job);
}

/* The write that the helper has begun cannot be cancelled. It may still reach its file, so that
 * file must not be reused as a spare. */
void disk_drop_writes(struct disk *disk)
{
    struct write_job *job = disk->writes.first;

    disk->taken = disk->written;
    if (!job)
        return;
    drop_waiting_jobs(&disk->writes);
    job->dropped = true;
    if (job->write.segment)
        job->write.segment->unsound = true;
}

/* --- on the loop --- */

static void write_at_once(struct disk *disk, struct write *write, uint64_t begun_us)
{
    prepare_file(disk, write);
    do {
        open_file(disk, write);
        write_bytes(write);
    } while (free_spare_for_retry(disk, write));
    write->took_us = clock_us() - begun_us;
    note_duration(disk, write->took_us);
    note_in_segment(disk, write);
    report(disk, write);
}

/* Returns true if this is the number of the write that is expected next. After a failed sync, the
 * core repeats the unsynced writes under their old numbers. */
static bool in_order(const struct disk *disk, uint64_t write)
{
    if (disk->in_doubt)
        return write > disk->synced && write <= disk->taken + 1;
    return write == disk->taken + 1;
}

void disk_write(struct disk *disk, const struct effect *effect, struct bytes bytes)
{
    const uint64_t now_us = clock_us();
    struct write write = {.first = effect->write,
                          .last = effect->write,
                          .file = effect->file,
                          .offset = effect->offset,
                          .bytes = bytes};

    if (!in_order(disk, effect->write)) {
        /* The core had not yet heard of the failure when it sent this. */
        assert(disk->write_failed || disk->in_doubt);
        return;
    }
    if (disk->in_doubt)
        disk->written = effect->write - 1;
    disk->in_doubt = false;
    disk->taken = effect->write;
    if (disk->writes.first || now_us < disk->writes.until_us)
        hand_to_helper(disk, &write);
    else
        write_at_once(disk, &write, now_us);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The free space of disk.h, which all loops of a node share, and the spares that are made of it.
 *
 *   free segments       a new segment                          a segment that is given up
 *   loops + 7 or more   takes a spare, or is allocated whole   becomes a spare
 *   fewer               grows as it is written                 is removed
 *   less than one       takes a spare if the loop has one      becomes a spare if the loop has none
 *
 * So a restart on a nearly full disk costs no space. A write that finds no space removes spares of
 * any loop. */
#include "node/io/disk/disk.h"
#include "node/io/log.h"
#include "proto/base/memory.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

struct spare_job {
    struct job job;
    struct disk *disk;
    uint64_t free_bytes_min;
    int slot, error;
};

/* Below so many free segments a store takes no puts (store_space_limit). */
static unsigned reserve_count(const struct disk *disk)
{
    return disk->loops + 3;
}

/* From so much free space on, whole files are allocated. */
static uint64_t ample_bytes(const struct disk *disk)
{
    return (reserve_count(disk) + SPARES_READY) * disk->segments.size;
}

static void run_spare(struct job *job)
{
    struct spare_job *spare = CONTAINER_OF(job, struct spare_job, job);
    struct statvfs status;

    /* All loops plan their spares at the same time, from the same free space. */
    if (fstatvfs(spare->disk->store, &status) == 0 &&
        status.f_bavail * status.f_frsize < spare->free_bytes_min)
        spare->error = ENOSPC;
    else
        spare->error = -segment_pool_make(&spare->disk->segments.spares, spare->slot);
}

static void done_spare(struct job *job)
{
    struct spare_job *spare = CONTAINER_OF(job, struct spare_job, job);

    segment_pool_done(&spare->disk->segments.spares, spare->slot, spare->error == 0);
    spare->disk->segment_pool_refused = spare->error == EOPNOTSUPP;
    mem_free(spare);
}

static void make_spares(struct disk *disk)
{
    struct segments *segments = &disk->segments;

    while (!disk->segment_pool_refused && segment_pool_count(&segments->spares) < SPARES_READY &&
           disk->free_bytes >= ample_bytes(disk)) {
        int slot = segment_pool_reserve(&segments->spares);
        struct spare_job *spare;

        if (slot < 0)
            return;
        disk->free_bytes -= segments->size;
        spare = mem_alloc(sizeof(*spare));
        *spare = (struct spare_job){.job = {.run = run_spare, .done = done_spare},
                                    .disk = disk,
                                    .free_bytes_min = ample_bytes(disk),
                                    .slot = slot};
        worker_add(&disk->syncer, &spare->job);
    }
}

/* On a small disk the spares of many loops take most of the space: they count as free, up to what
 * is ample. On an exhausted disk they do not, as they are all that is left for deletes. */
static bool measure(struct disk *disk)
{
    const uint64_t ample = ample_bytes(disk);
    struct statvfs status;

    if (fstatvfs(disk->store, &status) < 0) {
        log_write(LOG_WARNING, "disk-space-unknown error=\"%s\"", strerror(errno));
        return false;
    }
    disk->counters.free_bytes = status.f_bavail * status.f_frsize;
    disk->counters.total_bytes = status.f_blocks * status.f_frsize;
    disk->usable_bytes = disk->free_bytes = disk->counters.free_bytes;
    if (disk->free_bytes < disk->segments.size) {
        disk->segments.space = SEGMENTS_EXHAUSTED;
        return true;
    }
    if (disk->free_bytes < ample && disk->data)
        disk->usable_bytes = MIN(disk->free_bytes + data_dir_spare_bytes(disk->data), ample);
    disk->segments.space = disk->usable_bytes < ample ? SEGMENTS_SHORT : SEGMENTS_AMPLE;
    return true;
}

/* Other loops may have begun segments just now. Spares that were counted as free must become free
 * before the reserve is touched. */
void disk_prepare_file(struct disk *disk)
{
    const uint64_t reserve = reserve_count(disk) * disk->segments.size;

    if (measure(disk) && disk->free_bytes < reserve && disk->usable_bytes >= reserve)
        (void)!data_dir_make_room(disk->data, disk->store);
}

/* The rest of the open segment, and this loop's spares unless they were counted as free. */
static uint64_t allocated_bytes(struct disk *disk)
{
    char name[SEGMENT_NAME_SIZE];
    struct stat status;
    uint64_t bytes = 0;

    segment_name(disk->log_file, name);
    if (fstatat(disk->store, name, &status, 0) == 0 && (uint64_t)status.st_size > disk->log_end)
        bytes = (uint64_t)status.st_size - disk->log_end;
    if (disk->segments.space == SEGMENTS_EXHAUSTED)
        bytes += segment_pool_count(&disk->segments.spares) * disk->segments.size;
    return bytes;
}

/* On a disk so small that its spares are used up before copying stops, all of them count as free.
 */
static uint64_t reported_bytes(const struct disk *disk)
{
    if (disk->segments.space != SEGMENTS_AMPLE || !disk->data ||
        disk->counters.total_bytes / 8 >= ample_bytes(disk))
        return disk->usable_bytes;
    return MIN(disk->free_bytes + data_dir_spare_bytes(disk->data), disk->counters.total_bytes);
}

void disk_tell_space(struct disk *disk)
{
    disk->told_at_bytes = disk->counters.write_bytes;
    if (!measure(disk))
        return;
    feed_event(disk->feed, (struct event){.kind = EVENT_DISK_SPACE,
                                          .free_bytes = reported_bytes(disk),
                                          .total_bytes = disk->counters.total_bytes,
                                          .allocated_bytes = allocated_bytes(disk)});
    make_spares(disk);
}

/* Whatever exhausted the disk may take freed space, too: so a loop keeps one file to go on with. */
bool disk_wants_spare(struct disk *disk)
{
    if (disk->segments.space == SEGMENTS_EXHAUSTED)
        return segment_pool_count(&disk->segments.spares) == 0;
    return disk->segments.space == SEGMENTS_AMPLE;
}

void disk_start(struct disk *disk)
{
    const struct disk_counters *counters = &disk->counters;

    ev_timer_start(disk->loop, &disk->space);
    disk_tell_space(disk);
    if (counters->total_bytes > 0 &&
        counters->total_bytes < reserve_count(disk) * disk->segments.size) {
        log_write(LOG_ERROR,
                  "disk-small bytes=%" PRIu64 " segment_bytes=%" PRIu64
                  " hint=\"no put fits: there "
                  "must be room for %u segments; make segment_bytes or loops smaller, or the disk "
                  "larger\"",
                  counters->total_bytes, disk->segments.size, reserve_count(disk));
    }
}

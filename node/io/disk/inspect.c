/* SPDX-License-Identifier: Apache-2.0
 *
 * Carries out EFFECT_DISK_INSPECT, which checks after a full compaction that no old file is left.
 * It runs on the thread that also removes files and makes spares, so it sees the result of all such
 * work that was requested before it. */
#include "node/io/disk/disk.h"
#include "node/io/disk/store_dirs.h"
#include "proto/base/memory.h"
#include "proto/base/text.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

struct inspect_job {
    struct job job;
    struct disk *disk;
    uint64_t tag, last_segment;
    int error;
    char file[STORE_FILE_NAME_SIZE]; /* names the offending file after an error */
};

static bool drops_spares(const struct inspect_job *inspection)
{
    return inspection->last_segment == UINT64_MAX;
}

static int judge_old_store(const struct inspect_job *, const char *name)
{
    static const char *const prefixes[] = {STORE_ASIDE_PREFIX, STORE_GIVEN_UP_PREFIX,
                                           STORE_DELETED_PREFIX, "copy."};

    for (size_t i = 0; i < ARRAY_SIZE(prefixes); i++) {
        if (text_begins_with(name, prefixes[i]))
            return EEXIST;
    }
    return 0;
}

static int judge_own_file(const struct inspect_job *inspection, const char *name)
{
    const struct disk *disk = inspection->disk;
    uint64_t id;

    if (!drops_spares(inspection))
        return segment_id(name, &id) && id <= inspection->last_segment ? EBUSY : 0;
    if (!text_begins_with(name, "spare-") || unlinkat(disk->store, name, 0) == 0)
        return 0;
    return errno == ENOENT ? 0 : errno;
}

/* Stops at the first entry for which `judge` returns an error. Takes over the descriptor. */
static void search(struct inspect_job *inspection, int fd, const char *path,
                   int (*judge)(const struct inspect_job *inspection, const char *name))
{
    DIR *directory = fd < 0 ? NULL : fdopendir(fd);
    const struct dirent *entry = NULL;
    int error = directory ? 0 : errno;

    while (directory && error == 0 && (errno = 0, entry = readdir(directory)))
        error = judge(inspection, entry->d_name);
    inspection->error = error ? error : errno;
    if (inspection->error)
        (void)snprintf(inspection->file, sizeof(inspection->file), "%.24s%.38s", path,
                       entry ? entry->d_name : "");
    if (directory)
        (void)closedir(directory);
    else if (fd >= 0)
        (void)close(fd);
}

/* A change of `loops` leaves old stores where they are, so each loop looks in all directories. */
static void search_old_stores(struct inspect_job *inspection)
{
    for (unsigned dir_index = 0; dir_index < STORE_DIRS && inspection->error == 0; dir_index++) {
        char path[STORE_FILE_NAME_SIZE] = "store/";
        int fd;

        if (dir_index != STORE_DIR_SINGLE)
            (void)snprintf(path, sizeof(path), "store/%s/", store_dir_name(dir_index).text);
        fd = openat(inspection->disk->data->directory, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (fd >= 0 || errno != ENOENT)
            search(inspection, fd, path, judge_old_store);
    }
}

static void run_inspection(struct job *job)
{
    struct inspect_job *inspection = CONTAINER_OF(job, struct inspect_job, job);
    const struct disk *disk = inspection->disk;

    search(inspection, openat(disk->store, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC), "",
           judge_own_file);
    if (inspection->error == 0 && fsync(disk->store) < 0)
        inspection->error = errno;
    if (disk->data)
        search_old_stores(inspection);
}

static void done_inspection(struct job *job)
{
    CLEANUP(mem_freep) struct inspect_job *inspection = CONTAINER_OF(job, struct inspect_job, job);
    struct disk *disk = inspection->disk;

    disk->segments.spares.withheld -= drops_spares(inspection);
    if (inspection->error == 0 && disk->unlink_error != 0) {
        inspection->error = disk->unlink_error;
        segment_name(disk->unlink_failed, inspection->file);
    }
    feed_event(disk->feed, (struct event){.kind = EVENT_DISK_READ,
                                          .from = inspection->tag,
                                          .error = inspection->error,
                                          .bytes = bytes_of_string(inspection->file)});
}

void disk_inspect(struct disk *disk, const struct effect *effect)
{
    struct inspect_job *inspection = mem_alloc(sizeof(*inspection));

    *inspection = (struct inspect_job){.job = {.run = run_inspection, .done = done_inspection},
                                       .disk = disk,
                                       .tag = effect->to,
                                       .last_segment = effect->file};
    disk->reused_above = effect->file;
    disk->segments.spares.withheld += drops_spares(inspection);
    worker_add(&disk->syncer, &inspection->job);
}

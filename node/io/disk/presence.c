/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/presence.h"

#include "node/io/disk/segments.h"
#include "node/io/disk/store_dirs.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define LOAD(field)         __atomic_load_n(&(field), __ATOMIC_SEQ_CST)
#define STORE(field, value) __atomic_store_n(&(field), (value), __ATOMIC_SEQ_CST)

/* A checkpoint only speeds up the next start. */
static bool holds_data(uint64_t id)
{
    return id < STORE_CHECKPOINT || id >= STORE_DICTIONARY;
}

void file_tally_made(struct file_tally *tally, uint64_t id, int fd)
{
    struct stat status;

    STORE(tally->made, tally->made + holds_data(id));
    if (id >= STORE_CHECKPOINT || fstat(fd, &status) < 0)
        return;
    STORE(tally->newest, 0);
    STORE(tally->newest_inode, status.st_ino);
    STORE(tally->newest, id);
}

void file_tally_removed(struct file_tally *tally, uint64_t id)
{
    if (id == tally->newest)
        STORE(tally->newest, 0);
    STORE(tally->removed, tally->removed + holds_data(id));
}

struct file_tally file_tally_copy(const struct file_tally *tally)
{
    return (struct file_tally){LOAD(tally->made), LOAD(tally->removed), LOAD(tally->newest),
                               LOAD(tally->newest_inode)};
}

static struct presence_directory *add_directory(struct presence *presence, int fd)
{
    struct presence_directory *directory = &presence->at[presence->count++];
    struct stat status;

    if (fstat(fd, &status) == 0) {
        directory->device = status.st_dev;
        directory->inode = status.st_ino;
    }
    return directory;
}

void presence_add_loop(struct presence *presence, const struct data_dir *data,
                       const struct node_config *config)
{
    struct presence_directory *directory;

    if (presence->count == PRESENCE_DATA_DIR)
        (void)snprintf(add_directory(presence, data->directory)->path, PATH_MAX, "%s", data->path);
    directory = add_directory(presence, data->store);
    (void)snprintf(directory->path, PATH_MAX, "%s/store%s%s", data->path,
                   config->loops > 1 ? "/" : "",
                   config->loops > 1 ? store_dir_name(config->loop).text : "");
    for (unsigned i = 0; i < config->segment_count; i++)
        directory->first_files += holds_data(config->segments[i].id);
}

/* Any other error, such as one of the disk, says nothing about the file's name. */
static struct check_result judge_error(const char *path, const char *name, int error)
{
    const char *slash = name[0] ? "/" : "";

    if (error == ENOENT || error == ENOTDIR)
        return check_result(CHECK_FAILED, "%.250s%s%s was deleted or moved", path, slash, name);
    return check_result(CHECK_UNSEEN, "%.250s%s%s cannot be examined: %s", path, slash, name,
                        strerror(error));
}

static struct check_result replaced(const char *path, const char *name)
{
    return check_result(CHECK_FAILED,
                        "%.250s%s%s is not the one that the node has open, which was deleted, "
                        "moved or mounted over",
                        path, name[0] ? "/" : "", name);
}

/* The node replaces these files by renaming, so only their names count. A new node makes some of
 * them later. */
static struct check_result check_small_files(struct presence_directory *directory, int fd)
{
    static const char *const names[] = {"identity", "cluster", "FORMAT", "state"};
    struct check_result worst = CHECK_PASSES;

    for (unsigned i = 0; i < ARRAY_SIZE(names); i++) {
        struct stat status;

        if (fstatat(fd, names[i], &status, 0) == 0)
            directory->seen |= 1U << i;
        else if (directory->seen & 1U << i)
            check_result_join(&worst, judge_error(directory->path, names[i], errno));
    }
    return worst;
}

static struct check_result check_segments(const struct presence_directory *directory, int fd)
{
    const struct file_tally *tally = &directory->tally;
    const uint64_t made = directory->first_files + tally->made;
    CLEANUP(buffer_fini) struct buffer names = {0};
    const int r = directory_list(fd, &names);
    char newest[SEGMENT_NAME_SIZE];
    uint64_t found = 0, id;
    struct stat status;
    const char *name;

    if (r < 0)
        return judge_error(directory->path, "", -r);
    for (size_t at = 0; (name = directory_next(&names, &at));)
        found += segment_id(name, &id) && holds_data(id);
    if (found + tally->removed < made) {
        return check_result(CHECK_FAILED,
                            "files of the store were deleted or moved: %.250s has only %" PRIu64
                            " of %" PRIu64,
                            directory->path, found, made - tally->removed);
    }
    if (tally->newest == 0)
        return CHECK_PASSES;
    segment_name(tally->newest, newest);
    if (fstatat(fd, newest, &status, 0) < 0)
        return judge_error(directory->path, newest, errno);
    return status.st_ino == tally->newest_inode ? CHECK_PASSES : replaced(directory->path, newest);
}

static struct check_result check_directory(struct presence_directory *directory, bool of_loop)
{
    CLEANUP(directory_close) const int fd = directory_open(AT_FDCWD, directory->path);
    struct check_result worst;
    struct stat status;

    if (fd < 0 || fstat(fd, &status) < 0)
        return judge_error(directory->path, "", fd < 0 ? -fd : errno);
    if (directory->inode == 0)
        return judge_error(directory->path, "", EIO);
    if (status.st_dev != directory->device || status.st_ino != directory->inode)
        return replaced(directory->path, "");
    worst = of_loop ? check_segments(directory, fd) : CHECK_PASSES;
    check_result_join(&worst, check_small_files(directory, fd));
    return worst;
}

struct check_result presence_check(struct presence *presence)
{
    struct check_result worst = CHECK_PASSES;

    for (unsigned i = 0; i < presence->count; i++)
        check_result_join(&worst, check_directory(&presence->at[i], i >= PRESENCE_LOOP));
    return worst;
}

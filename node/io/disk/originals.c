/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/originals.h"

#include "node/io/disk/segments.h"
#include "proto/base/hash.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    NS_PER_US = 1000,
    US_PER_S = 1000000,
    MARK_PERIOD_S = 1000000, /* a mark in the seconds sets the time back by up to 12 days */
    SAME_CHANGE_US = 20000,  /* one system call may set a file's two times a few ticks apart */
    SLOT_RENAMED_S = 10,     /* a slot is synced and renamed within this time after its mark */
};

static bool examine(int directory, const char *name, struct statx *ret_status)
{
    return statx(directory, name, AT_EMPTY_PATH, STATX_BASIC_STATS | STATX_BTIME, ret_status) == 0;
}

static int64_t microseconds(struct statx_timestamp time)
{
    return time.tv_sec * US_PER_S + time.tv_nsec / NS_PER_US;
}

/* Computes a file's mark, as the nanoseconds of a timestamp. The hash includes the creation time,
 * because inode numbers are reused. It leaves out the device, whose number can change with a
 * mount. */
static uint32_t mark_ns(const struct statx *status)
{
    const uint64_t inode[] = {status->stx_ino, status->stx_mask & STATX_BTIME
                                                   ? (uint64_t)microseconds(status->stx_btime)
                                                   : 0};

    return (uint32_t)(1 + digest64(bytes_of(inode, sizeof(inode))) % (US_PER_S - 1)) * NS_PER_US;
}

/* Computes the mark for a file system whose timestamps have only whole seconds, such as ext4 with
 * small inodes. That has no creation time either, so the inode's generation number tells two uses
 * of one inode number apart. */
static int64_t mark_s(int fd, const struct statx *status)
{
    uint64_t inode[] = {status->stx_ino, 0};

    (void)ioctl(fd, FS_IOC_GETVERSION, &inode[1]);
    return (int64_t)(digest64(bytes_of(inode, sizeof(inode))) % MARK_PERIOD_S);
}

static bool has_mark(int fd)
{
    struct statx status;

    if (!examine(fd, "", &status))
        return false;
    if (status.stx_mtime.tv_nsec != 0)
        return status.stx_mtime.tv_nsec == mark_ns(&status);
    return status.stx_mtime.tv_sec % MARK_PERIOD_S == mark_s(fd, &status);
}

/* The time is set back, because tar and make complain about times in the future. */
void originals_mark(int fd)
{
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}};
    struct statx status;
    int64_t past_s;

    if (!examine(fd, "", &status))
        return;
    past_s = status.stx_mtime.tv_sec - 1;
    times[1] = (struct timespec){past_s, mark_ns(&status)};
    if (futimens(fd, times) < 0 || has_mark(fd))
        return;
    times[1] = (struct timespec){.tv_sec = past_s - (past_s - mark_s(fd, &status)) % MARK_PERIOD_S};
    (void)futimens(fd, times);
}

/* A slot (slots.h) becomes `state` many times, with the same mark each time. So `cp -a` can put
 * earlier contents back into it, mark included. Only the file's ctime reveals that. */
static bool is_overwritten_slot(int fd)
{
    struct statx status;

    return examine(fd, "", &status) && status.stx_mask & STATX_BTIME &&
           status.stx_mtime.tv_sec > status.stx_btime.tv_sec + 1 &&
           status.stx_ctime.tv_sec > status.stx_mtime.tv_sec + SLOT_RENAMED_S;
}

bool originals_state_copied(int directory)
{
    const int fd = openat(directory, "state", O_RDONLY | O_CLOEXEC);
    const bool copied = fd < 0 || !has_mark(fd) || is_overwritten_slot(fd);

    if (fd >= 0)
        (void)close(fd);
    return copied;
}

/* A write sets a file's ctime and mtime to the same value. A program that restores an earlier mtime
 * leaves a later ctime. */
bool originals_log_copied(int directory, const struct store_segment *segments, unsigned count)
{
    struct statx status;
    int64_t state_us;

    if (!examine(directory, "state", &status))
        return true;
    /* Take the later time, because `state` may be a slot that was created long before it was
     * written. */
    state_us = MAX(status.stx_mask & STATX_BTIME ? microseconds(status.stx_btime) : 0,
                   microseconds(status.stx_mtime));
    for (unsigned i = 0; i < count; i++) {
        char name[SEGMENT_NAME_SIZE];

        segment_name(segments[i].id, name);
        if (!examine(directory, name, &status) ||
            microseconds(status.stx_ctime) >
                MAX(state_us, microseconds(status.stx_mtime) + SAME_CHANGE_US))
            return true;
    }
    return false;
}

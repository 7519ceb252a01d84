/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/originals.h"

#include "node/io/disk/segments.h"
#include "proto/base/hash.h"

#include <fcntl.h>
#include <sys/stat.h>

enum {
    NS_PER_US = 1000,
    US_PER_S = 1000000,
    SAME_CHANGE_US = 20000, /* one system call may set a file's two times a few ticks apart */
};

static bool examine(int directory, const char *name, struct statx *ret_status)
{
    return statx(directory, name, AT_EMPTY_PATH, STATX_BASIC_STATS | STATX_BTIME, ret_status) == 0;
}

static int64_t microseconds(struct statx_timestamp time)
{
    return time.tv_sec * US_PER_S + time.tv_nsec / NS_PER_US;
}

/* Inode numbers are reused. The device is left out, because its number can change with a mount. */
static uint32_t mark_ns(const struct statx *status)
{
    const uint64_t inode[] = {status->stx_ino, status->stx_mask & STATX_BTIME
                                                   ? (uint64_t)microseconds(status->stx_btime)
                                                   : 0};

    return (uint32_t)(1 + digest64(bytes_of(inode, sizeof(inode))) % (US_PER_S - 1)) * NS_PER_US;
}

/* The time is set back, because tar and make complain about times in the future. */
void originals_mark(int fd)
{
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}};
    struct statx status;

    if (!examine(fd, "", &status))
        return;
    times[1] = (struct timespec){status.stx_mtime.tv_sec - 1, mark_ns(&status)};
    (void)futimens(fd, times);
}

bool originals_state_copied(int directory)
{
    struct statx status;

    return !examine(directory, "state", &status) || status.stx_mtime.tv_nsec != mark_ns(&status);
}

/* A write sets the time of change and the time of modification alike. */
bool originals_log_copied(int directory, const struct store_segment *segments, unsigned count)
{
    struct statx status;
    int64_t state_us;

    if (!examine(directory, "state", &status))
        return true;
    state_us = microseconds(status.stx_mask & STATX_BTIME ? status.stx_btime : status.stx_mtime);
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

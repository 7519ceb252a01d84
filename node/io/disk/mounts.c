/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/mounts.h"

#include "node/io/disk/whole_file.h"
#include "proto/base/memory.h"
#include "proto/base/text.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* deploy/Dockerfile makes this file. /.dockerenv would not do, because virtual machines that are
 * made from a container's image have it too, on a real disk. */
#define IMAGE_MARKER "/etc/shoal-image"

enum { TABLE_SIZE_MAX = 16 << 20 };

/* The fields of a line such as "36 35 8:1 /root /point rw shared:1 - ext4 /dev/sda1 rw,nobarrier".
 */
struct mount {
    int64_t id;
    const char *root, *point, *type, *source, *options;
};

/* A blank or a backslash in a path is written as three octal digits, such as \040. */
static char *unescape(char *path)
{
    char *to = path;

    for (const char *from = path; *from; to++) {
        if (from[0] == '\\' && strspn(from + 1, "01234567") >= 3) {
            *to = (char)((from[1] - '0') << 6 | (from[2] - '0') << 3 | (from[3] - '0'));
            from += 4;
        } else {
            *to = *from++;
        }
    }
    *to = '\0';
    return path;
}

/* Cuts the line into its fields. */
static bool parse_mount(char *line, struct mount *ret_mount)
{
    char *rest = strstr(line, " - "), *before[5], *after[3];

    if (!rest)
        return false;
    *rest = '\0';
    rest += strlen(" - ");
    for (unsigned i = 0; i < ARRAY_SIZE(before); i++)
        before[i] = strsep(&line, " ");
    for (unsigned i = 0; i < ARRAY_SIZE(after); i++)
        after[i] = strsep(&rest, " ");
    if (!before[4] || !after[2])
        return false;
    *ret_mount = (struct mount){
        strtoll(before[0], NULL, 10), before[3], unescape(before[4]), after[0], after[1], after[2]};
    return true;
}

static bool lies_under(const char *path, const char *point)
{
    const size_t size = strcmp(point, "/") == 0 ? 0 : strlen(point);

    return strncmp(path, point, size) == 0 && (path[size] == '/' || path[size] == '\0');
}

/* Without an id, it takes the last of the longest mount points that lead to the path. */
static bool find_mount(char *table, struct mount_query query, struct mount *ret_mount)
{
    bool found = false;

    for (char *line; (line = strsep(&table, "\n"));) {
        struct mount mount;

        if (!parse_mount(line, &mount))
            continue;
        if (query.id >= 0 ? mount.id == query.id
                          : lies_under(query.path, mount.point) &&
                                (!found || strlen(mount.point) >= strlen(ret_mount->point))) {
            *ret_mount = mount;
            found = true;
        }
    }
    return found;
}

static bool list_has(const char *list, const char *word)
{
    const size_t size = strlen(word);

    for (const char *at = list; size > 0 && (at = strstr(at, word)); at += size) {
        if ((at == list || at[-1] == ',') && (at[size] == ',' || at[size] == '\0'))
            return true;
    }
    return false;
}

static bool is_ram_disk(const struct mount *mount)
{
    return text_begins_with(mount->source, "/dev/zram") ||
           text_begins_with(mount->source, "/dev/ram");
}

/* With some storage drivers and sandboxes, a container's layer has the same type and device as a
 * volume. Only the mount point tells them apart then. */
static struct check_result judge_lifetime(const struct mount *mount, struct mount_query query)
{
    const bool on_ram_disk = is_ram_disk(mount);

    if (strstr(mount->root, "kubernetes.io~empty-dir")) {
        return check_result(CHECK_FAILED,
                            "%.250s lies in an emptyDir, so its data will be lost with the pod",
                            query.path);
    }
    if (strstr(mount->root, "/systemd-private-")) { /* PrivateTmp, over /tmp and /var/tmp */
        return check_result(CHECK_FAILED,
                            "%.250s lies in systemd's private %.30s, so its data will be lost when "
                            "the service stops or restarts",
                            query.path, mount->point);
    }
    if (on_ram_disk || list_has("tmpfs,ramfs,devtmpfs,rootfs", mount->type)) {
        return check_result(CHECK_FAILED,
                            "%.250s lies in memory (%.30s), so its data will be lost at a reboot",
                            query.path, on_ram_disk ? mount->source : mount->type);
    }
    if (list_has("overlay,aufs,fuse.fuse-overlayfs", mount->type) ||
        (query.in_image && strcmp(mount->point, "/") == 0)) {
        return check_result(CHECK_FAILED,
                            "%.250s lies in a container's own layer (%.30s), so its data will be "
                            "lost when the container is replaced",
                            query.path, mount->type);
    }
    return CHECK_PASSES;
}

/* Only the kernel's file systems for local disks are known to pass each sync on. FUSE reports
 * success if its server lacks fsync, a file server may answer from its cache, and ZFS hides
 * `sync=disabled` from the mount's options. */
static struct check_result judge_barriers(const struct mount *mount, struct mount_query query)
{
    static const char *const unsafe[] = {"nobarrier", "barrier=0", "volatile", "fsync=volatile",
                                         "fsync_mode=nobarrier"};

    for (unsigned i = 0; i < ARRAY_SIZE(unsafe); i++) {
        if (list_has(mount->options, unsafe[i])) {
            return check_result(CHECK_FAILED,
                                "%.250s is mounted with %s, so a power loss can take synced writes",
                                query.path, unsafe[i]);
        }
    }
    if (list_has("ext2,ext3,ext4,xfs,btrfs,f2fs,bcachefs", mount->type) && !is_ram_disk(mount))
        return CHECK_PASSES;
    return check_result(
        CHECK_UNSEEN, "%.250s lies on %.30s, so the node cannot know whether a sync reaches a disk",
        query.path, is_ram_disk(mount) ? mount->source : mount->type);
}

static struct mount_results unseen(const char *path, const char *why)
{
    const struct check_result result =
        check_result(CHECK_UNSEEN, "the mount of %.250s is not known: %s", path, why);

    return (struct mount_results){result, result};
}

struct mount_results mounts_judge(const char *table, struct mount_query query)
{
    CLEANUP(mem_freep) char *lines = mem_string(table);
    struct mount mount = {0};

    if (!find_mount(lines, query, &mount))
        return unseen(query.path, "/proc/self/mountinfo does not show it");
    return (struct mount_results){judge_lifetime(&mount, query), judge_barriers(&mount, query)};
}

void mounts_read(struct buffer *table)
{
    const int fd = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC);

    if (fd >= 0 && whole_file_read(fd, TABLE_SIZE_MAX, table) < 0)
        buffer_clear(table);
    if (fd >= 0)
        (void)close(fd);
    buffer_append_u8(table, 0);
}

void mounts_check(const char *table, const char *directory, struct mount_results *worst)
{
    char path[PATH_MAX];
    struct mount_query query = {
        .path = path, .id = -1, .in_image = access(IMAGE_MARKER, F_OK) == 0};
    struct mount_results results;
    struct statx status;

    if (statx(AT_FDCWD, directory, 0, STATX_MNT_ID, &status) == 0 && status.stx_mask & STATX_MNT_ID)
        query.id = (int64_t)status.stx_mnt_id;
    results =
        realpath(directory, path) ? mounts_judge(table, query) : unseen(directory, strerror(errno));
    check_result_join(&worst->lasting, results.lasting);
    check_result_join(&worst->barriers, results.barriers);
}

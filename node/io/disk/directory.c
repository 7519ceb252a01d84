/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/directory.h"

#include "node/io/disk/originals.h"
#include "node/io/disk/whole_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

enum { SMALL_FILE_SIZE_MAX = 64 << 20 };

static int or_errno(int result)
{
    return result < 0 ? -errno : result;
}

static int open_entry(int directory, const char *name, int flags)
{
    return or_errno(openat(directory, name, flags | O_CLOEXEC, 0600));
}

int directory_open(int parent, const char *name)
{
    return open_entry(parent, name, O_RDONLY | O_DIRECTORY);
}

void directory_close(const int *directory)
{
    if (*directory >= 0)
        (void)close(*directory);
}

int directory_make(int parent, const char *name)
{
    return mkdirat(parent, name, 0700) < 0 && errno != EEXIST ? -errno : 0;
}

int directory_remove(int parent, const char *name)
{
    return or_errno(unlinkat(parent, name, AT_REMOVEDIR));
}

int directory_sync(int directory)
{
    return or_errno(fsync(directory));
}

int directory_list(int directory, struct buffer *names)
{
    const int fd = directory_open(directory, ".");
    DIR *listing = fd < 0 ? NULL : fdopendir(fd);
    const struct dirent *entry;
    int r;

    if (!listing) {
        r = -errno;
        directory_close(&fd);
        return r;
    }
    while ((errno = 0, entry = readdir(listing))) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            buffer_append(names, entry->d_name, strlen(entry->d_name) + 1);
    }
    r = -errno;
    (void)closedir(listing);
    return r;
}

int64_t directory_entry_size(int directory, const char *path)
{
    struct stat status;

    return fstatat(directory, path, &status, AT_SYMLINK_NOFOLLOW) < 0 ? -errno : status.st_size;
}

bool directory_is_link_or_mount(int parent, const char *name)
{
    struct statx outer, inner;

    if (statx(parent, ".", 0, STATX_TYPE, &outer) < 0 ||
        statx(parent, name, AT_SYMLINK_NOFOLLOW, STATX_TYPE, &inner) < 0)
        return false;
    return S_ISLNK(inner.stx_mode) || (inner.stx_attributes & STATX_ATTR_MOUNT_ROOT) ||
           inner.stx_dev_major != outer.stx_dev_major || inner.stx_dev_minor != outer.stx_dev_minor;
}

bool directory_state_is_copy(int directory)
{
    return originals_state_copied(directory);
}

int directory_rename(int from, const char *name, int to, const char *new_name)
{
    return or_errno(renameat(from, name, to, new_name));
}

int directory_unlink(int directory, const char *name)
{
    return or_errno(unlinkat(directory, name, 0));
}

int64_t directory_read(int directory, const char *name, uint64_t offset, uint64_t size,
                       uint8_t *ret_bytes)
{
    CLEANUP(directory_close) int fd = open_entry(directory, name, O_RDONLY);
    ssize_t got;

    if (fd < 0)
        return fd;
    got = pread(fd, ret_bytes, size, (off_t)offset);
    return got < 0 ? -errno : got;
}

int directory_read_whole(int directory, const char *name, struct buffer *buffer)
{
    CLEANUP(directory_close) int fd = open_entry(directory, name, O_RDONLY);

    return fd < 0 ? fd : whole_file_read(fd, SMALL_FILE_SIZE_MAX, buffer);
}

int directory_write(int directory, const char *name, uint64_t offset, struct bytes bytes)
{
    CLEANUP(directory_close) int fd = open_entry(directory, name, O_WRONLY | O_CREAT);

    if (fd < 0)
        return fd;
    for (size_t done = 0; done < bytes.size;) {
        const ssize_t written =
            pwrite(fd, bytes.data + done, bytes.size - done, (off_t)(offset + done));

        if (written < 0 && errno == EINTR)
            continue;
        if (written <= 0)
            return written < 0 ? -errno : -EIO;
        done += (size_t)written;
    }
    return or_errno(fdatasync(fd));
}

int directory_write_whole(int directory, const char *name, struct bytes bytes, bool marked)
{
    const int fd = open_entry(directory, name, O_WRONLY | O_CREAT | O_TRUNC);

    return fd < 0 ? fd : whole_file_write(fd, bytes, marked);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/io/directory.h"

#include "proto/base/memory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

int directory_sync_parent(const char *path)
{
    CLEANUP(mem_freep) char *copy = mem_string(path);

    return directory_sync(dirname(copy));
}

static int make_one(const char *path)
{
    struct stat status;

    if (stat(path, &status) == 0)
        return S_ISDIR(status.st_mode) ? 0 : -ENOTDIR;
    if (mkdir(path, 0700) != 0 && errno != EEXIST)
        return -errno;
    return directory_sync_parent(path);
}

int directory_make(const char *path)
{
    CLEANUP(mem_freep) char *copy = mem_string(path);
    int r = 0;

    for (char *at = copy; r == 0 && *at && (at = strchr(at + 1, '/'));) {
        *at = '\0';
        r = make_one(copy);
        *at = '/';
    }
    return r ? r : make_one(path);
}

/* Some network file systems cannot sync a directory, and need not. */
int directory_sync(const char *path)
{
    const int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int r;

    if (fd < 0)
        return -errno;
    r = fsync(fd) == 0 || errno == EINVAL ? 0 : -errno;
    (void)close(fd);
    return r;
}

int directory_each(const char *path, void (*visit)(void *context, const char *name), void *context)
{
    DIR *directory = opendir(path);
    const struct dirent *entry;
    int r;

    if (!directory)
        return -errno;
    for (errno = 0; (entry = readdir(directory)); errno = 0)
        if (entry->d_name[0] != '.')
            visit(context, entry->d_name);
    r = -errno;
    (void)closedir(directory);
    return r;
}

bool directory_contains(const char *directory, const char *path)
{
    CLEANUP(mem_freep) char *copy = mem_string(path);
    char outer[PATH_MAX], inner[PATH_MAX];
    size_t size;

    if (!realpath(directory, outer))
        return false;
    for (char *at = copy; !realpath(at, inner); at = dirname(at)) {
        if (strlen(at) <= 1)
            return false;
    }
    size = strlen(outer);
    return strncmp(inner, outer, size) == 0 && (inner[size] == '/' || !inner[size]);
}

bool files_share_device(const char *one, const char *other)
{
    struct stat a, b;

    return stat(one, &a) == 0 && stat(other, &b) == 0 && a.st_dev == b.st_dev;
}

uint64_t directory_free_bytes(const char *path)
{
    struct statvfs status;

    return statvfs(path, &status) == 0 ? (uint64_t)status.f_bavail * status.f_frsize : 0;
}

uint64_t file_free_bytes(FILE *file)
{
    struct statvfs status;

    return fstatvfs(fileno(file), &status) == 0 ? (uint64_t)status.f_bavail * status.f_frsize : 0;
}

static FILE *stream_of(int fd, const char *mode)
{
    FILE *file = fd < 0 ? NULL : fdopen(fd, mode);

    if (!file && fd >= 0)
        (void)close(fd);
    return file;
}

FILE *file_open(const char *path)
{
    uint64_t size;
    const int r = file_size(path, &size);

    errno = -r;
    return r ? NULL : stream_of(open(path, O_RDONLY | O_CLOEXEC), "rb");
}

FILE *file_create(const char *path)
{
    /* With SIGXFSZ ignored, exceeding the limit on a file's size only makes the write fail. */
    (void)signal(SIGXFSZ, SIG_IGN);
    return stream_of(open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600), "wb");
}

int file_sync_and_close(FILE *file)
{
    const int r = fflush(file) == 0 && fsync(fileno(file)) == 0 ? 0 : -errno;

    return fclose(file) != 0 && r == 0 ? -errno : r;
}

int file_close(FILE *file)
{
    return fclose(file) == 0 ? 0 : -errno;
}

int file_size(const char *path, uint64_t *ret_size)
{
    struct stat status;

    if (stat(path, &status) != 0)
        return -errno;
    *ret_size = (uint64_t)status.st_size;
    return S_ISREG(status.st_mode) ? 0 : -EINVAL;
}

int file_empty(const char *path)
{
    const int fd = open(path, O_WRONLY | O_TRUNC | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);

    return fd >= 0 && close(fd) == 0 ? 0 : -errno;
}

int file_move(const char *from, const char *to)
{
    return rename(from, to) == 0 ? 0 : -errno;
}

int file_remove(const char *path)
{
    return unlink(path) == 0 || errno == ENOENT ? 0 : -errno;
}

FILE *file_append(const char *path, bool creates)
{
    const int flags = O_WRONLY | O_APPEND | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;

    return stream_of(open(path, flags | (creates ? O_CREAT : 0), 0600), "ab");
}

void file_give_to_owner_of(const char *path, const char *directory)
{
    struct stat status;

    if (geteuid() == 0 && stat(directory, &status) == 0 && status.st_uid != 0)
        (void)!lchown(path, status.st_uid, status.st_gid);
}

static int lock(int fd, int how)
{
    int r;

    if (fd < 0 || flock(fd, how) == 0)
        return fd < 0 ? -errno : fd;
    r = -errno;
    (void)close(fd);
    return r;
}

int file_lock_exclusive(const char *path)
{
    return lock(open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600), LOCK_EX | LOCK_NB);
}

int file_lock_shared(const char *path, bool waits)
{
    return lock(open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC), LOCK_SH | (waits ? 0 : LOCK_NB));
}

void file_unlock(int fd)
{
    if (fd >= 0)
        (void)close(fd);
}

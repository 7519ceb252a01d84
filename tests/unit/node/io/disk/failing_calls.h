/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes the place of system calls in one test, which the linker must be told (--wrap): of those
 * that change a file or its name, the `dies_at`-th and all after it fail, so that files are left as
 * by a process that died there; of reads, all from the `fails_from`-th on. 0: none. Syncs do
 * nothing. */
#pragma once

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

static unsigned steps, dies_at;
static unsigned reads, fails_from;
static int read_error = EIO; /* 0: it seems that the file has ended */

/* -1: it died. */
static int step(void)
{
    steps++;
    errno = EIO;
    return dies_at && steps >= dies_at ? -1 : 0;
}

/* By the names that the linker gives them (--wrap). */
int real_mkdirat(int directory, const char *path, mode_t mode) __asm__("__real_mkdirat");
int real_openat(int directory, const char *path, int flags, ...) __asm__("__real_openat64");
ssize_t real_pread(int fd, void *data, size_t size, off_t offset) __asm__("__real_pread64");
ssize_t real_pwrite(int fd, const void *data, size_t size, off_t offset) __asm__("__real_pwrite64");
int real_renameat(int from, const char *old, int to, const char *fresh) __asm__("__real_renameat");
int real_unlinkat(int directory, const char *path, int flags) __asm__("__real_unlinkat");
ssize_t real_write(int fd, const void *data, size_t size) __asm__("__real_write");
int wrap_fsync(int fd) __asm__("__wrap_fsync");
int wrap_fdatasync(int fd) __asm__("__wrap_fdatasync");
int wrap_mkdirat(int directory, const char *path, mode_t mode) __asm__("__wrap_mkdirat");
int wrap_openat(int directory, const char *path, int flags, ...) __asm__("__wrap_openat64");
ssize_t wrap_pread(int fd, void *data, size_t size, off_t offset) __asm__("__wrap_pread64");
ssize_t wrap_pwrite(int fd, const void *data, size_t size, off_t offset) __asm__("__wrap_pwrite64");
int wrap_renameat(int from, const char *old, int to, const char *fresh) __asm__("__wrap_renameat");
int wrap_unlinkat(int directory, const char *path, int flags) __asm__("__wrap_unlinkat");
ssize_t wrap_write(int fd, const void *data, size_t size) __asm__("__wrap_write");

int wrap_fsync(int fd)
{
    (void)fd; /* the machine lives */
    return step();
}

int wrap_fdatasync(int fd)
{
    return wrap_fsync(fd);
}

int wrap_mkdirat(int directory, const char *path, mode_t mode)
{
    return step() < 0 ? -1 : real_mkdirat(directory, path, mode);
}

int wrap_openat(int directory, const char *path, int flags, ...)
{
    bool changes = flags & O_CREAT;

    return changes && step() < 0 ? -1 : real_openat(directory, path, flags, 0600);
}

ssize_t wrap_pread(int fd, void *data, size_t size, off_t offset)
{
    reads++;
    if (fails_from && reads >= fails_from) {
        errno = read_error;
        return read_error ? -1 : 0;
    }
    return real_pread(fd, data, size, offset);
}

ssize_t wrap_pwrite(int fd, const void *data, size_t size, off_t offset)
{
    return step() < 0 ? -1 : real_pwrite(fd, data, size, offset);
}

int wrap_renameat(int from, const char *old, int to, const char *fresh)
{
    return step() < 0 ? -1 : real_renameat(from, old, to, fresh);
}

int wrap_unlinkat(int directory, const char *path, int flags)
{
    return step() < 0 ? -1 : real_unlinkat(directory, path, flags);
}

ssize_t wrap_write(int fd, const void *data, size_t size)
{
    return fd > STDERR_FILENO && step() < 0 ? -1 : real_write(fd, data, size);
}

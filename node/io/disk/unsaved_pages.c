/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/unsaved_pages.h"

#include "proto/base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

/* The kernel drops a huge page only as a whole. */
enum { PIECE_SIZE = 2 << 20, PAGE_SIZE_MIN = 4096 };

/* True also if that cannot be found out. */
static bool is_partly_cached(int fd, off_t offset, size_t size)
{
    unsigned char pages[PIECE_SIZE / PAGE_SIZE_MIN] = {0};
    void *mapping = mmap(NULL, size, PROT_READ, MAP_SHARED, fd, offset);
    bool cached;

    if (mapping == MAP_FAILED)
        return true;
    cached = mincore(mapping, size, pages) < 0;
    (void)munmap(mapping, size);
    for (size_t i = 0; i < ARRAY_SIZE(pages); i++)
        cached |= pages[i] & 1;
    return cached;
}

static int write_again(int directory, const char *name, off_t offset, const uint8_t *bytes,
                       size_t size)
{
    const int fd = openat(directory, name, O_WRONLY | O_CLOEXEC);
    int r = 0;

    if (fd < 0)
        return -errno;
    errno = ENOSPC; /* a short write does not set errno */
    if (pwrite(fd, bytes, size, offset) != (ssize_t)size || fdatasync(fd) < 0)
        r = -errno;
    (void)close(fd);
    return r;
}

/* Dropping the pages would not be enough: some kernels then refuse to read that part of the file
 * until the next mount. What cannot be read in the first place is left to recovery. */
int unsaved_pages_save(int directory, const char *name, int fd, struct read_meter *meter)
{
    CLEANUP(mem_freep) uint8_t *cached = mem_resize(NULL, 2, PIECE_SIZE);
    uint8_t *stored = cached + PIECE_SIZE;
    struct stat status;
    int r = fstat(fd, &status) < 0 ? -errno : 0;

    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM); /* reading ahead would fill the cache */
    for (off_t at = 0; r == 0 && at < status.st_size; at += PIECE_SIZE) {
        const size_t piece = (size_t)MIN(status.st_size - at, (off_t)PIECE_SIZE);
        ssize_t size;

        read_meter_add(meter, piece);
        if (!is_partly_cached(fd, at, piece))
            continue;
        size = pread(fd, cached, PIECE_SIZE, at);
        r = -posix_fadvise(fd, at, PIECE_SIZE, POSIX_FADV_DONTNEED);
        if (r == 0 && size > 0 &&
            (pread(fd, stored, (size_t)size, at) != size ||
             memcmp(cached, stored, (size_t)size) != 0))
            r = write_again(directory, name, at, cached, (size_t)size);
    }
    return r;
}

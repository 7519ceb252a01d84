/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/unsaved_pages.h"

#include "node/io/disk/segments.h"
#include "node/store/log/log.h"
#include "proto/base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

/* The kernel drops a huge page only as a whole. */
enum { PIECE_SIZE = 2 << 20, PAGE_SIZE_MIN = 4096 };

/* Returns true if any page of the range is in the page cache, or if that cannot be found out. */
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

static int write_again(int directory, uint64_t file, off_t offset, const uint8_t *bytes,
                       size_t size)
{
    char name[SEGMENT_NAME_SIZE];
    int fd, r = 0;

    segment_name(file, name);
    fd = openat(directory, name, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    errno = ENOSPC; /* a short write does not set errno */
    if (pwrite(fd, bytes, size, offset) != (ssize_t)size || fdatasync(fd) < 0)
        r = -errno;
    (void)close(fd);
    return r;
}

/* Returns how far the segment was synced when the last chunk in this piece of it was written, or 0.
 * That holds even if the chunk itself is only in the cache. */
static uint64_t synced_offset_in(struct log_location piece, struct bytes bytes)
{
    for (size_t at = bytes.size - bytes.size % LOG_ALIGN; at > 0;) {
        struct log_location location = piece;
        struct log_chunk chunk;

        at -= LOG_ALIGN;
        location.offset += at;
        if (log_decode_chunk(location, bytes_of(bytes.data + at, bytes.size - at), &chunk) == 0)
            return chunk.synced_segment == piece.segment ? chunk.synced_offset : 0;
    }
    return 0;
}

/* Dropping the pages would not be enough: some kernels then refuse to read that part of the file
 * until the next mount. What cannot be read in the first place is left to recovery. The file is
 * read from its end, because the last chunks know most about its syncs. */
int unsaved_pages_save(int directory, uint64_t store_id, uint64_t file, int fd,
                       struct read_meter *meter)
{
    CLEANUP(mem_freep) uint8_t *cached = mem_resize(NULL, 2, PIECE_SIZE);
    uint8_t *stored = cached + PIECE_SIZE;
    struct stat status;
    uint64_t end, synced = 0;
    int r = 0;

    if (fstat(fd, &status) < 0)
        return -errno;
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM); /* reading ahead would fill the cache */
    for (end = (uint64_t)status.st_size; r == 0 && end > synced;) {
        const off_t at = (off_t)((end - 1) / PIECE_SIZE * PIECE_SIZE);
        const struct log_location location = {store_id, file, (uint64_t)at};
        const size_t piece = (size_t)(end - location.offset);
        ssize_t size;

        end -= piece;
        read_meter_add(meter, piece);
        if (!is_partly_cached(fd, at, piece))
            continue;
        size = pread(fd, cached, PIECE_SIZE, at);
        if (size > 0 && synced == 0 && file < STORE_CHECKPOINT)
            synced = synced_offset_in(location, bytes_of(cached, (size_t)size));
        r = -posix_fadvise(fd, at, PIECE_SIZE, POSIX_FADV_DONTNEED);
        if (r == 0 && size > 0 &&
            (pread(fd, stored, (size_t)size, at) != size ||
             memcmp(cached, stored, (size_t)size) != 0))
            r = write_again(directory, file, at, cached, (size_t)size);
    }
    read_meter_add(meter, end);
    return r;
}

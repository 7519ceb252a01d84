/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/segment_pool.h"

#include "node/io/disk/store_dirs.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

static void spare_name(int slot, char ret_name[static SPARE_NAME_SIZE])
{
    (void)snprintf(ret_name, SPARE_NAME_SIZE, "spare-%d", slot);
}

/* Returns the file's size, or 0 if it is missing or cannot serve as a spare. */
static uint64_t usable_size(const struct segment_pool *pool, const char *name)
{
    struct stat status;

    if (fstatat(pool->directory, name, &status, AT_SYMLINK_NOFOLLOW) < 0 ||
        !S_ISREG(status.st_mode) || (uint64_t)status.st_size > pool->size)
        return 0;
    return (uint64_t)status.st_size;
}

/* Any thread may remove a spare, so only the file system knows whether it is still there. */
static uint64_t spare_size(const struct segment_pool *pool, int slot)
{
    char name[SPARE_NAME_SIZE];

    spare_name(slot, name);
    return usable_size(pool, name);
}

void segment_pool_init(struct segment_pool *pool, int directory, uint64_t size)
{
    *pool = (struct segment_pool){.directory = directory, .size = size};
    for (int slot = 0; size > 0 && slot < SPARES_MAX; slot++) {
        const uint64_t found = spare_size(pool, slot);
        char name[SPARE_NAME_SIZE];

        spare_name(slot, name);
        if (found > 0 && segment_pool_make(pool, slot, found) == 0)
            pool->at[slot] = SPARE_READY;
        else
            (void)unlinkat(directory, name, 0);
    }
}

unsigned segment_pool_count(struct segment_pool *pool)
{
    unsigned count = 0;

    for (int slot = 0; slot < SPARES_MAX; slot++) {
        if (pool->at[slot] == SPARE_READY && spare_size(pool, slot) == 0)
            pool->at[slot] = SPARE_NONE;
        count += pool->at[slot] != SPARE_NONE;
    }
    return count;
}

int segment_pool_reserve(struct segment_pool *pool)
{
    for (int slot = 0; pool->size > 0 && slot < SPARES_MAX; slot++) {
        if (pool->at[slot] == SPARE_NONE) {
            pool->at[slot] = SPARE_RESERVED;
            return slot;
        }
    }
    return -1;
}

int segment_pool_reserve_wrong_size(struct segment_pool *pool, uint64_t size_min, uint64_t size_max)
{
    for (int slot = 0; slot < SPARES_MAX; slot++) {
        const uint64_t size = pool->at[slot] == SPARE_READY ? spare_size(pool, slot) : size_min;

        if (size < size_min || size > size_max) {
            pool->at[slot] = SPARE_RESERVED;
            return slot;
        }
    }
    return -1;
}

void segment_pool_done(struct segment_pool *pool, int slot, bool ready)
{
    assert(pool->at[slot] == SPARE_RESERVED);
    pool->at[slot] = ready ? SPARE_READY : SPARE_NONE;
}

int segment_pool_recycle(const struct segment_pool *pool, int slot, const char *name)
{
    char spare[SPARE_NAME_SIZE];

    if (usable_size(pool, name) == 0)
        return SPARES_E_UNFIT;
    spare_name(slot, spare);
    if (renameat(pool->directory, name, pool->directory, spare) < 0 || fsync(pool->directory) < 0)
        return -errno;
    return 0;
}

/* ZFS reports success for fallocate, but makes a sparse file, which reserves nothing. */
static int allocate(int fd, uint64_t size)
{
    struct stat status;

    if (fallocate(fd, 0, 0, (off_t)size) < 0 || fstat(fd, &status) < 0)
        return -errno;
    return (uint64_t)status.st_blocks * S_BLKSIZE < size / 2 ? -EOPNOTSUPP : 0;
}

int segment_pool_make(const struct segment_pool *pool, int slot, uint64_t size)
{
    char name[SPARE_NAME_SIZE];
    int fd, r;

    spare_name(slot, name);
    fd = openat(pool->directory, name, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    r = allocate(fd, size);
    (void)close(fd);
    if (r < 0)
        (void)unlinkat(pool->directory, name, 0);
    return r;
}

/* Returns the slot of the largest spare that is ready, or -1 if there is none. */
static int find_largest(const struct segment_pool *pool, uint64_t *ret_size)
{
    int largest = -1;

    *ret_size = 0;
    for (int slot = 0; slot < SPARES_MAX; slot++) {
        const uint64_t size = pool->at[slot] == SPARE_READY ? spare_size(pool, slot) : 0;

        if (size > *ret_size) {
            *ret_size = size;
            largest = slot;
        }
    }
    return largest;
}

uint64_t segment_pool_take(struct segment_pool *pool, const char *name)
{
    uint64_t size;
    int slot;

    while (pool->withheld == 0 && (slot = find_largest(pool, &size)) >= 0) {
        char spare[SPARE_NAME_SIZE];

        pool->at[slot] = SPARE_NONE;
        spare_name(slot, spare);
        if (renameat(pool->directory, spare, pool->directory, name) == 0)
            return size;
        if (errno != ENOENT)
            break;
    }
    return 0;
}

bool segment_pool_drop(int directory)
{
    for (int slot = 0; slot < SPARES_MAX; slot++) {
        char name[SPARE_NAME_SIZE];

        spare_name(slot, name);
        if (unlinkat(directory, name, 0) == 0)
            return true;
    }
    return false;
}

static bool same_file_system(int one, int other)
{
    struct stat a, b;

    return one >= 0 && fstat(one, &a) == 0 && fstat(other, &b) == 0 && a.st_dev == b.st_dev;
}

static uint64_t bytes_in(int directory)
{
    uint64_t bytes = 0;

    for (int slot = 0; slot < SPARES_MAX; slot++) {
        char name[SPARE_NAME_SIZE];
        struct stat status;

        spare_name(slot, name);
        if (fstatat(directory, name, &status, AT_SYMLINK_NOFOLLOW) == 0)
            bytes += (uint64_t)status.st_size;
    }
    return bytes;
}

uint64_t segment_pool_bytes(const struct segment_pool *pool)
{
    return bytes_in(pool->directory);
}

uint64_t segment_pool_node_bytes(int store, int directory)
{
    uint64_t bytes = 0;

    for (unsigned dir_index = 0; dir_index < STORE_DIRS; dir_index++) {
        CLEANUP(directory_close) int part = store_dir_open(store, dir_index);

        bytes += same_file_system(part, directory) ? bytes_in(part) : 0;
    }
    return bytes;
}

bool segment_pool_node_drop(int store, int directory)
{
    for (unsigned dir_index = STORE_DIRS; dir_index-- > 0;) {
        CLEANUP(directory_close) int part = store_dir_open(store, dir_index);

        if (same_file_system(part, directory) && segment_pool_drop(part))
            return true;
    }
    return false;
}

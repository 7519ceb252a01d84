/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/segment_pool.h"

#include "node/io/disk/store_places.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

static void spare_name(int slot, char ret_name[static SPARE_NAME_SIZE])
{
    (void)snprintf(ret_name, SPARE_NAME_SIZE, "spare-%d", slot);
}

static bool fits(const struct spares *spares, const char *name)
{
    struct stat status;

    return fstatat(spares->directory, name, &status, AT_SYMLINK_NOFOLLOW) == 0 &&
           S_ISREG(status.st_mode) && (uint64_t)status.st_size == spares->size;
}

void spares_init(struct spares *spares, int directory, uint64_t size)
{
    *spares = (struct spares){.directory = directory, .size = size};
    for (int slot = 0; size > 0 && slot < SPARES_MAX; slot++) {
        char name[SPARE_NAME_SIZE];

        spare_name(slot, name);
        if (fits(spares, name) && spares_make(spares, slot) == 0)
            spares->at[slot] = SPARE_READY;
        else
            (void)unlinkat(directory, name, 0);
    }
}

unsigned spares_count(struct spares *spares)
{
    unsigned count = 0;

    for (int slot = 0; slot < SPARES_MAX; slot++) {
        char name[SPARE_NAME_SIZE];

        spare_name(slot, name);
        if (spares->at[slot] == SPARE_READY && !fits(spares, name))
            spares->at[slot] = SPARE_NONE;
        count += spares->at[slot] != SPARE_NONE;
    }
    return count;
}

static int find(const struct spares *spares, enum spare_state state)
{
    for (int slot = 0; spares->size > 0 && slot < SPARES_MAX; slot++) {
        if (spares->at[slot] == state)
            return slot;
    }
    return -1;
}

int spares_reserve(struct spares *spares)
{
    int slot = find(spares, SPARE_NONE);

    if (slot >= 0)
        spares->at[slot] = SPARE_RESERVED;
    return slot;
}

void spares_done(struct spares *spares, int slot, bool ready)
{
    assert(spares->at[slot] == SPARE_RESERVED);
    spares->at[slot] = ready ? SPARE_READY : SPARE_NONE;
}

int spares_keep(const struct spares *spares, int slot, const char *name)
{
    char spare[SPARE_NAME_SIZE];

    if (!fits(spares, name))
        return SPARES_E_UNFIT;
    spare_name(slot, spare);
    if (renameat(spares->directory, name, spares->directory, spare) < 0 ||
        fsync(spares->directory) < 0)
        return -errno;
    return 0;
}

int spares_make(const struct spares *spares, int slot)
{
    char name[SPARE_NAME_SIZE];
    int fd, r = 0;

    spare_name(slot, name);
    fd = openat(spares->directory, name, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    if (fallocate(fd, 0, 0, (off_t)spares->size) < 0)
        r = -errno;
    (void)close(fd);
    if (r < 0)
        (void)unlinkat(spares->directory, name, 0);
    return r;
}

int spares_take(struct spares *spares, const char *name)
{
    int slot, r = -ENOENT;

    while (r == -ENOENT && (slot = find(spares, SPARE_READY)) >= 0) {
        char spare[SPARE_NAME_SIZE];

        spares->at[slot] = SPARE_NONE;
        spare_name(slot, spare);
        r = renameat(spares->directory, spare, spares->directory, name) < 0 ? -errno : 0;
    }
    return r;
}

bool spares_drop(int directory)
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

uint64_t spares_node_bytes(int store, int directory)
{
    uint64_t bytes = 0;

    for (unsigned place = 0; place < STORE_PLACES; place++) {
        CLEANUP(store_place_close) int part = store_place_open(store, place);

        bytes += same_file_system(part, directory) ? bytes_in(part) : 0;
    }
    return bytes;
}

bool spares_node_drop(int store, int directory)
{
    for (unsigned place = STORE_PLACES; place-- > 0;) {
        CLEANUP(store_place_close) int part = store_place_open(store, place);

        if (same_file_system(part, directory) && spares_drop(part))
            return true;
    }
    return false;
}

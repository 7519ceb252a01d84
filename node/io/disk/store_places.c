/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/store_places.h"

#include "node/io/disk/segments.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct store_place_name store_place_name(unsigned place)
{
    struct store_place_name name = {"."};

    if (place != STORE_PLACE_SINGLE)
        (void)snprintf(name.text, sizeof(name.text), "loop%u", place);
    return name;
}

int store_place_open(int store, unsigned place)
{
    int fd = openat(store, store_place_name(place).text, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    return fd < 0 ? -errno : fd;
}

void store_place_close(const int *directory)
{
    if (*directory >= 0)
        (void)close(*directory);
}

static bool holds_data(const char *name)
{
    uint64_t id;

    return strcmp(name, "FORMAT") == 0 || strcmp(name, "state") == 0 || segment_id(name, &id);
}

static bool is_own(const char *name)
{
    return holds_data(name) || strcmp(name, "FORMAT.new") == 0 || strcmp(name, "state.new") == 0 ||
           fnmatch("spare-[0-9]", name, 0) == 0;
}

/* Calls `visit` for each of the store's files until it returns something other than 0. */
static int each_file(int directory, int (*visit)(int directory, const char *name, int to), int to)
{
    int fd = store_place_open(directory, STORE_PLACE_SINGLE), r = 0;
    DIR *listing = fd < 0 ? NULL : fdopendir(fd);
    const struct dirent *entry;

    if (!listing) {
        r = -errno;
        store_place_close(&fd);
        return r;
    }
    while (r == 0 && (errno = 0, entry = readdir(listing)))
        r = is_own(entry->d_name) ? visit(directory, entry->d_name, to) : 0;
    r = r != 0 ? r : -errno;
    (void)closedir(listing);
    return r;
}

static int find_data(int directory, const char *name, int to)
{
    (void)directory;
    (void)to;
    return holds_data(name);
}

bool store_place_used(int store, unsigned place)
{
    CLEANUP(store_place_close) int directory = store_place_open(store, place);

    return directory < 0 ? directory != -ENOENT : each_file(directory, find_data, -1) != 0;
}

bool store_places_used(int store)
{
    for (unsigned place = 0; place < STORE_PLACES; place++) {
        if (store_place_used(store, place))
            return true;
    }
    return false;
}

bool store_place_elsewhere(int store, unsigned place)
{
    struct statx outer, inner;

    if (statx(store, ".", 0, STATX_TYPE, &outer) < 0 ||
        statx(store, store_place_name(place).text, AT_SYMLINK_NOFOLLOW, STATX_TYPE, &inner) < 0)
        return false;
    return S_ISLNK(inner.stx_mode) || (inner.stx_attributes & STATX_ATTR_MOUNT_ROOT) ||
           inner.stx_dev_major != outer.stx_dev_major || inner.stx_dev_minor != outer.stx_dev_minor;
}

/* `to` is -1 to remove the file. */
static int take_file(int directory, const char *name, int to)
{
    int r = to < 0 ? unlinkat(directory, name, 0) : renameat(directory, name, to, name);

    return r < 0 ? -errno : 0;
}

static int take_files(int store, unsigned place, int to)
{
    CLEANUP(store_place_close) int directory = store_place_open(store, place);
    int r;

    if (directory < 0)
        return directory == -ENOENT ? 0 : directory;
    r = each_file(directory, take_file, to);
    if (r < 0)
        return r;
    if ((to >= 0 && fsync(to) < 0) || fsync(directory) < 0)
        return -errno;
    if (place != STORE_PLACE_SINGLE)
        (void)unlinkat(store, store_place_name(place).text, AT_REMOVEDIR);
    return 0;
}

int store_place_clear(int store, unsigned place)
{
    return take_files(store, place, -1);
}

int store_place_move(int store, unsigned place, int to_store)
{
    const struct store_place_name name = store_place_name(place);
    CLEANUP(store_place_close) int to = -1;

    if (faccessat(store, name.text, F_OK, 0) < 0)
        return errno == ENOENT ? 0 : -errno;
    if ((mkdirat(to_store, name.text, 0700) < 0 && errno != EEXIST) || fsync(to_store) < 0)
        return -errno;
    to = store_place_open(to_store, place);
    return to < 0 ? to : take_files(store, place, to);
}

static int take_unless_state(int directory, const char *name, int to)
{
    return strcmp(name, "state") == 0 ? 0 : take_file(directory, name, to);
}

int store_place_set_aside(int directory, const char *name)
{
    CLEANUP(store_place_close) int to = -1;
    int r;

    if (mkdirat(directory, name, 0700) < 0 && errno != EEXIST)
        return -errno;
    to = openat(directory, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    r = to < 0 ? -errno : each_file(directory, take_unless_state, to);
    if (r < 0)
        return r;
    if (fsync(to) < 0 || fsync(directory) < 0)
        return -errno;
    return take_files(directory, STORE_PLACE_SINGLE, to);
}

static bool has_aside(int store, unsigned place)
{
    int fd = store_place_open(store, place);
    DIR *listing = fd < 0 ? NULL : fdopendir(fd);
    bool found = false;

    if (!listing) {
        store_place_close(&fd);
        return false;
    }
    for (const struct dirent *entry; !found && (entry = readdir(listing));)
        found = fnmatch(STORE_ASIDE_PREFIX "*", entry->d_name, 0) == 0;
    (void)closedir(listing);
    return found;
}

bool store_places_have_aside(int store)
{
    for (unsigned place = 0; place < STORE_PLACES; place++) {
        if (has_aside(store, place))
            return true;
    }
    return false;
}

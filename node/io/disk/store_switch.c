/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/store_switch.h"

#include "node/io/disk/store_places.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#define COMPLETE "copy.complete" /* the original's files are being removed */
#define MOVING   "copy.moving"   /* they are gone; the copy's files are being moved up */

static int open_in(int directory, const char *name)
{
    int fd = openat(directory, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    return fd < 0 ? -errno : fd;
}

/* In doubt it does: the next step then fails, and says why. */
static bool exists_in(int directory, const char *path)
{
    return faccessat(directory, path, F_OK, 0) == 0 || errno != ENOENT;
}

static int rename_synced(int directory, const char *from, const char *to)
{
    return renameat(directory, from, directory, to) < 0 || fsync(directory) < 0 ? -errno : 0;
}

static int clear_store(int store)
{
    int r = 0;

    for (unsigned place = 0; place < STORE_PLACES && r == 0; place++)
        r = store_place_clear(store, place);
    return r;
}

/* The directory stays if it is a link, or if somebody else has files in it. */
static int remove_store(int directory, const char *name)
{
    CLEANUP(store_place_close) int store = open_in(directory, name);
    int r;

    if (store < 0)
        return store == -ENOENT ? 0 : store;
    r = clear_store(store);
    (void)unlinkat(directory, name, AT_REMOVEDIR);
    return r;
}

static int remove_original(int store)
{
    CLEANUP(store_place_close) int copy = open_in(store, COMPLETE);
    int r;

    if (copy < 0)
        return copy == -ENOENT ? 0 : copy;
    r = fsync(store) < 0 ? -errno : clear_store(store); /* the commit must outlive the original */
    return r < 0 ? r : rename_synced(store, COMPLETE, MOVING);
}

static int move_up(int store)
{
    CLEANUP(store_place_close) int copy = open_in(store, MOVING);
    int r = 0;

    if (copy < 0)
        return copy == -ENOENT ? 0 : copy;
    for (unsigned place = 0; place < STORE_PLACES && r == 0; place++)
        r = store_place_move(copy, place, store);
    if (r == 0 && (unlinkat(store, MOVING, AT_REMOVEDIR) < 0 || fsync(store) < 0))
        r = -errno;
    return r;
}

int store_switch_commit(int store)
{
    return renameat(store, STORE_SWITCH_PARTIAL, store, COMPLETE) < 0 ? -errno : 0;
}

int store_switch_recover(int store)
{
    int r = remove_store(store, STORE_SWITCH_PARTIAL);

    if (r == 0)
        r = remove_original(store);
    return r < 0 ? r : move_up(store);
}

bool store_switch_unfinished(int store)
{
    return exists_in(store, COMPLETE) || exists_in(store, MOVING);
}

static bool has_store(int directory)
{
    CLEANUP(store_place_close) int store = open_in(directory, "store");

    return store >= 0 && store_places_used(store);
}

/* They renamed `store` to `store.old`, then `store.new` to `store`. So `store` is whole if it is
 * there. */
int store_switch_recover_beside(int data_directory)
{
    int r = 0;

    if (exists_in(data_directory, "store.new/COMPLETE") && !has_store(data_directory))
        r = rename_synced(data_directory, "store.new", "store");
    if (r < 0)
        return r;
    (void)unlinkat(data_directory, "store.new/COMPLETE", 0);
    r = remove_store(data_directory, "store.new");
    if (r < 0 || faccessat(data_directory, "store/COMPLETE", F_OK, 0) < 0)
        return r;
    /* Never through a link: the operator may have moved the data back to where it leads. */
    if (unlinkat(data_directory, "store.old", 0) < 0 && errno == EISDIR)
        r = remove_store(data_directory, "store.old");
    (void)unlinkat(data_directory, "store/COMPLETE", 0);
    return r;
}

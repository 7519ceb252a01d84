/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/store_switch.h"

#include "node/io/disk/store_dirs.h"

#include <errno.h>

#define COMPLETE "copy.complete" /* the original's files are being removed */
#define MOVING   "copy.moving"   /* they are gone; the copy's files are being moved up */

/* After an error the entry counts as existing. The next step then fails, and says why. */
static bool exists_in(int directory, const char *path)
{
    return directory_entry_size(directory, path) != -ENOENT;
}

static int rename_synced(int directory, const char *from, const char *to)
{
    const int r = directory_rename(directory, from, directory, to);

    return r < 0 ? r : directory_sync(directory);
}

static int clear_store(int store)
{
    int r = 0;

    for (unsigned dir_index = 0; dir_index < STORE_DIRS && r == 0; dir_index++)
        r = store_dir_clear(store, dir_index);
    return r;
}

/* The directory stays if it is a link, or if somebody else has files in it. */
static int remove_store(int directory, const char *name)
{
    CLEANUP(directory_close) int store = directory_open(directory, name);
    int r;

    if (store < 0)
        return store == -ENOENT ? 0 : store;
    r = clear_store(store);
    (void)directory_remove(directory, name);
    return r;
}

static int remove_original(int store)
{
    CLEANUP(directory_close) int copy = directory_open(store, COMPLETE);
    int r;

    if (copy < 0)
        return copy == -ENOENT ? 0 : copy;
    r = directory_sync(store); /* the commit must be durable before the original is deleted */
    if (r == 0)
        r = clear_store(store);
    return r < 0 ? r : rename_synced(store, COMPLETE, MOVING);
}

static int move_up(int store)
{
    CLEANUP(directory_close) int copy = directory_open(store, MOVING);
    int r = 0;

    if (copy < 0)
        return copy == -ENOENT ? 0 : copy;
    for (unsigned dir_index = 0; dir_index < STORE_DIRS && r == 0; dir_index++)
        r = store_dir_move(copy, dir_index, store);
    if (r == 0)
        r = directory_remove(store, MOVING);
    return r < 0 ? r : directory_sync(store);
}

int store_switch_commit(int store)
{
    return directory_rename(store, STORE_SWITCH_PARTIAL, store, COMPLETE);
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
    CLEANUP(directory_close) int store = directory_open(directory, "store");

    return store >= 0 && store_dirs_used(store);
}

/* Releases before 0.2 renamed `store` to `store.old`, and then `store.new` to `store`. So if
 * `store` exists, it is complete. */
int store_switch_recover_beside(int data_directory)
{
    int r = 0;

    if (exists_in(data_directory, "store.new/COMPLETE") && !has_store(data_directory))
        r = rename_synced(data_directory, "store.new", "store");
    if (r < 0)
        return r;
    (void)directory_unlink(data_directory, "store.new/COMPLETE");
    r = remove_store(data_directory, "store.new");
    if (r < 0 || directory_entry_size(data_directory, "store/COMPLETE") < 0)
        return r;
    /* A symbolic link is removed, but not followed: the operator may have moved the data back to
     * its target. */
    if (directory_unlink(data_directory, "store.old") == -EISDIR)
        r = remove_store(data_directory, "store.old");
    (void)directory_unlink(data_directory, "store/COMPLETE");
    return r;
}

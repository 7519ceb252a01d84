/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/store_dirs.h"

#include "node/io/disk/segments.h"
#include "proto/base/text.h"

#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct store_dir_name store_dir_name(unsigned dir_index)
{
    struct store_dir_name name = {"."};

    if (dir_index != STORE_DIR_SINGLE)
        (void)snprintf(name.text, sizeof(name.text), "loop%u", dir_index);
    return name;
}

int store_dir_open(int store, unsigned dir_index)
{
    return directory_open(store, store_dir_name(dir_index).text);
}

static bool holds_data(const char *name)
{
    uint64_t id;

    return strcmp(name, "FORMAT") == 0 || strcmp(name, "state") == 0 || segment_id(name, &id);
}

static bool is_store_file(const char *name)
{
    return holds_data(name) || strcmp(name, "FORMAT.new") == 0 || strcmp(name, "state.new") == 0 ||
           fnmatch("FORMAT.slot[01]", name, 0) == 0 || fnmatch("state.slot[01]", name, 0) == 0 ||
           fnmatch("spare-[0-9]", name, 0) == 0;
}

/* Calls `visit` for each of the store's files until it returns something other than 0. */
static int each_file(int directory, int (*visit)(int directory, const char *name, int to), int to)
{
    CLEANUP(buffer_fini) struct buffer names = {0};
    int r = directory_list(directory, &names);
    const char *name;

    for (size_t at = 0; r == 0 && (name = directory_next(&names, &at));)
        r = is_store_file(name) ? visit(directory, name, to) : 0;
    return r;
}

static int find_data(int, const char *name, int)
{
    return holds_data(name);
}

bool store_dir_used(int store, unsigned dir_index)
{
    CLEANUP(directory_close) int directory = store_dir_open(store, dir_index);

    return directory < 0 ? directory != -ENOENT : each_file(directory, find_data, -1) != 0;
}

bool store_dirs_used(int store)
{
    for (unsigned dir_index = 0; dir_index < STORE_DIRS; dir_index++) {
        if (store_dir_used(store, dir_index))
            return true;
    }
    return false;
}

/* `to` is -1 to remove the file. */
static int move_or_remove_file(int directory, const char *name, int to)
{
    return to < 0 ? directory_unlink(directory, name) : directory_rename(directory, name, to, name);
}

static int sync_both(int directory, int to)
{
    const int r = to < 0 ? 0 : directory_sync(to);

    return r < 0 ? r : directory_sync(directory);
}

static int move_or_remove_files(int store, unsigned dir_index, int to)
{
    CLEANUP(directory_close) int directory = store_dir_open(store, dir_index);
    int r;

    if (directory < 0)
        return directory == -ENOENT ? 0 : directory;
    r = each_file(directory, move_or_remove_file, to);
    if (r == 0)
        r = sync_both(directory, to);
    if (r == 0 && dir_index != STORE_DIR_SINGLE)
        (void)directory_remove(store, store_dir_name(dir_index).text);
    return r;
}

int store_dir_clear(int store, unsigned dir_index)
{
    return move_or_remove_files(store, dir_index, -1);
}

int store_dir_move(int store, unsigned dir_index, int to_store)
{
    const struct store_dir_name name = store_dir_name(dir_index);
    CLEANUP(directory_close) int to = -1;
    int r;

    if (directory_entry_size(store, name.text) == -ENOENT)
        return 0;
    r = directory_make(to_store, name.text);
    if (r == 0)
        r = directory_sync(to_store);
    to = r < 0 ? r : store_dir_open(to_store, dir_index);
    return to < 0 ? to : move_or_remove_files(store, dir_index, to);
}

static int move_unless_state(int directory, const char *name, int to)
{
    return strcmp(name, "state") == 0 ? 0 : move_or_remove_file(directory, name, to);
}

int store_dir_set_aside(int directory, const char *name)
{
    int r = directory_make(directory, name);
    CLEANUP(directory_close) int to = r < 0 ? r : directory_open(directory, name);

    r = to < 0 ? to : each_file(directory, move_unless_state, to);
    if (r == 0)
        r = sync_both(directory, to);
    return r < 0 ? r : move_or_remove_files(directory, STORE_DIR_SINGLE, to);
}

bool store_dir_find(int directory, const char *prefix, char ret_name[static STORE_NAME_SIZE])
{
    CLEANUP(buffer_fini) struct buffer names = {0};
    const char *name;

    if (directory < 0 || directory_list(directory, &names) < 0)
        return false;
    for (size_t at = 0; (name = directory_next(&names, &at));) {
        if (text_begins_with(name, prefix) && strlen(name) < STORE_NAME_SIZE) {
            memcpy(ret_name, name, strlen(name) + 1);
            return true;
        }
    }
    return false;
}

bool store_dirs_have_prefix(int store, const char *prefix)
{
    for (unsigned dir_index = 0; dir_index < STORE_DIRS; dir_index++) {
        CLEANUP(directory_close) int directory = store_dir_open(store, dir_index);
        char name[STORE_NAME_SIZE];

        if (store_dir_find(directory, prefix, name))
            return true;
    }
    return false;
}

void store_dir_choose_name(int directory, const char *prefix, uint64_t number, const char *inner,
                           char ret_name[static STORE_NAME_SIZE])
{
    char path[2 * STORE_NAME_SIZE];

    do {
        (void)snprintf(ret_name, STORE_NAME_SIZE, "%s%" PRIu64, prefix, number++);
        (void)snprintf(path, sizeof(path), "%s/%s", ret_name, inner);
    } while (directory_entry_size(directory, path) >= 0);
}

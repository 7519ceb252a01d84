/* SPDX-License-Identifier: Apache-2.0
 *
 * The directories in which a store may have files. Directory N is `loopN`, the part of one loop.
 * The last directory is the store's own directory, which a node with a single loop uses. */
#pragma once

#include "node/base/loop_message.h"
#include "node/io/disk/directory.h"

enum { STORE_DIR_SINGLE = LOOPS_MAX, STORE_DIRS };

struct store_dir_name {
    char text[16];
} store_dir_name(unsigned dir_index);

/* `store` is a descriptor of the store's directory. A descriptor, or -errno. */
MUST_CHECK int store_dir_open(int store, unsigned dir_index);

/* Whether a loop has written anything there. True also if that cannot be found out. */
bool store_dir_used(int store, unsigned dir_index);
bool store_dirs_used(int store); /* any of them */

/* These two touch only the files that a store makes, and sync the directories. They remove the
 * directory `loopN` if it is empty then. A directory that does not exist is no error. 0 or -errno.
 */
MUST_CHECK int store_dir_clear(int store, unsigned dir_index);
MUST_CHECK int store_dir_move(int store, unsigned dir_index, int to_store);

/* Moves the files of an open directory into its subdirectory `name`. The file `state` goes last, so
 * a start after an interruption comes to the same decision. 0 or -errno. */
MUST_CHECK int store_dir_set_aside(int directory, const char *name);

/* The subdirectories that hold a former store. A number follows each prefix. */
#define STORE_ASIDE_PREFIX    "aside."    /* Only an operator deletes it. */
#define STORE_GIVEN_UP_PREFIX "given-up." /* See old_store.h. */
#define STORE_DELETED_PREFIX  "deleted."  /* Its files are being deleted. */
enum { STORE_NAME_SIZE = 48 };

/* Finds an entry of an open directory whose name begins with `prefix`. */
bool store_dir_find(int directory, const char *prefix, char ret_name[static STORE_NAME_SIZE]);
bool store_dirs_have(int store, const char *prefix);

/* Makes a name with the lowest number, from `number` on, under which `inner` does not exist. With
 * "." the name is new. With "state" it may also be that of an unfinished store_dir_set_aside. */
void store_dir_free_name(int directory, const char *prefix, uint64_t number, const char *inner,
                         char ret_name[static STORE_NAME_SIZE]);

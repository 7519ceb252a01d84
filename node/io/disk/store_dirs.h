/* SPDX-License-Identifier: Apache-2.0
 *
 * The directories in which a store may have files. A `dir_index` of N means the subdirectory
 * `loopN`, which holds the files of loop N. STORE_DIR_SINGLE means the directory `store` itself,
 * which a node with a single loop uses. The parameter `store` is always a descriptor of that
 * directory. */
#pragma once

#include "node/base/loop_message.h"
#include "node/io/disk/directory.h"

enum { STORE_DIR_SINGLE = LOOPS_MAX, STORE_DIRS };

struct store_dir_name {
    char text[16];
} store_dir_name(unsigned dir_index);

/* Opens one of the directories. Returns its descriptor, or -errno. */
MUST_CHECK int store_dir_open(int store, unsigned dir_index);

/* Returns true if the directory holds a loop's data, or if that cannot be found out. */
bool store_dir_used(int store, unsigned dir_index);
/* Returns true if store_dir_used does so for any of the directories. */
bool store_dirs_used(int store);

/* These two delete the files of one directory, or move them to the same place under `to_store`.
 * They touch only the files that a store makes, and sync the directories. They remove the directory
 * `loopN` if it is empty then. A directory that does not exist is no error. They return 0 or
 * -errno. */
MUST_CHECK int store_dir_clear(int store, unsigned dir_index);
MUST_CHECK int store_dir_move(int store, unsigned dir_index, int to_store);

/* Moves the store's files from `directory` into its subdirectory `name`. Returns 0 or -errno. The
 * file `state` is moved last, so that after an interruption the next start again decides to move
 * them. */
MUST_CHECK int store_dir_set_aside(int directory, const char *name);

/* The subdirectories that hold a former store. A number follows each prefix. */
#define STORE_ASIDE_PREFIX    "aside."    /* Only an operator deletes it. */
#define STORE_GIVEN_UP_PREFIX "given-up." /* See old_store.h. */
#define STORE_DELETED_PREFIX  "deleted."  /* Its files are being deleted. */
enum { STORE_NAME_SIZE = 48 };

/* Finds an entry of an open directory whose name begins with `prefix`. */
bool store_dir_find(int directory, const char *prefix, char ret_name[static STORE_NAME_SIZE]);
/* Returns true if any of the store's directories has an entry whose name begins with `prefix`. */
bool store_dirs_have_prefix(int store, const char *prefix);

/* Chooses a name for a subdirectory, made of `prefix` and a number. It takes the lowest number,
 * from `number` on, for which the path NAME/`inner` does not exist. If `inner` is ".", the name is
 * therefore unused. If it is "state", the name may also be that of a directory which an interrupted
 * store_dir_set_aside has left. */
void store_dir_choose_name(int directory, const char *prefix, uint64_t number, const char *inner,
                           char ret_name[static STORE_NAME_SIZE]);

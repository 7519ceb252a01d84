/* SPDX-License-Identifier: Apache-2.0
 *
 * The directories in which a store may have files. Place N is `loopN`, the part of one loop. The
 * last place is the store's own directory, which a node with a single loop uses. */
#pragma once

#include "node/base/loop_message.h"
#include "node/io/disk/directory.h"

enum { STORE_PLACE_SINGLE = LOOPS_MAX, STORE_PLACES };

struct store_place_name {
    char text[16];
} store_place_name(unsigned place);

/* `store` is a descriptor of the store's directory. A descriptor, or -errno. */
MUST_CHECK int store_place_open(int store, unsigned place);

/* Whether a loop has written anything there. True also if that cannot be found out. */
bool store_place_used(int store, unsigned place);
bool store_places_used(int store); /* any of them */

/* These two touch only the files that a store makes, and sync the directories. They remove the
 * directory `loopN` if it is empty then. A place that does not exist is no error. 0 or -errno. */
MUST_CHECK int store_place_clear(int store, unsigned place);
MUST_CHECK int store_place_move(int store, unsigned place, int to_store);

/* Moves the files of an open place into its subdirectory `name`. The file `state` goes last, so a
 * start after an interruption comes to the same decision. 0 or -errno. */
MUST_CHECK int store_place_set_aside(int directory, const char *name);

/* The subdirectories of a place that hold a former store. A number follows each prefix. */
#define STORE_ASIDE_PREFIX    "aside."    /* Only an operator deletes it. */
#define STORE_GIVEN_UP_PREFIX "given-up." /* See old_store.h. */
#define STORE_DELETED_PREFIX  "deleted."  /* Its files are being deleted. */
enum { STORE_NAME_SIZE = 48 };

/* Finds an entry of an open place whose name begins with `prefix`. */
bool store_place_find(int directory, const char *prefix, char ret_name[static STORE_NAME_SIZE]);
bool store_places_have(int store, const char *prefix);

/* Makes a name with the lowest number, from `number` on, under which `inner` does not exist. With
 * "." the name is new. With "state" it may also be that of an unfinished store_place_set_aside. */
void store_place_free_name(int directory, const char *prefix, uint64_t number, const char *inner,
                           char ret_name[static STORE_NAME_SIZE]);

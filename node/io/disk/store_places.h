/* SPDX-License-Identifier: Apache-2.0
 *
 * The directories in which a store may have files. Place N is `loopN`, the part of one loop. The
 * last place is the store's own directory, which a node with a single loop uses. */
#pragma once

#include "node/base/loop_message.h"

enum { STORE_PLACE_SINGLE = LOOPS_MAX, STORE_PLACES };

struct store_place_name {
    char text[16];
} store_place_name(unsigned place);

/* `store` is a descriptor of the store's directory. A descriptor, or -errno. */
MUST_CHECK int store_place_open(int store, unsigned place);
void store_place_close(const int *directory); /* for CLEANUP; ignores -errno */

/* Whether a loop has written anything there. True also if that cannot be found out. */
bool store_place_used(int store, unsigned place);
bool store_places_used(int store); /* any of them */

/* Whether it is a symbolic link or a mount point. */
bool store_place_elsewhere(int store, unsigned place);

/* These two touch only the files that a store makes, and sync the directories. They remove the
 * directory `loopN` if it is empty then. A place that does not exist is no error. 0 or -errno. */
MUST_CHECK int store_place_clear(int store, unsigned place);
MUST_CHECK int store_place_move(int store, unsigned place, int to_store);

/* Moves the files of an open place into its subdirectory `name`. The file `state` goes last, so a
 * start after an interruption comes to the same decision. 0 or -errno. */
MUST_CHECK int store_place_set_aside(int directory, const char *name);
#define STORE_ASIDE_PREFIX "aside."
bool store_places_have_aside(int store); /* some place has a subdirectory with such a name */

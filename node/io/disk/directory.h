/* SPDX-License-Identifier: Apache-2.0
 *
 * The file operations that a starting node performs on its stores. directory.c makes the system
 * calls. The simulator links tests/sim/world/directory.c instead, and so runs the same start on
 * simulated files. A directory is a descriptor, and a negative result is -errno. */
#pragma once

#include "proto/base/bytes.h"

MUST_CHECK int directory_open(int parent, const char *name);
/* Closes the descriptor, unless it is negative. It takes a pointer so that it suits CLEANUP. */
void directory_close(const int *directory);
/* Creates a subdirectory. It is no error if that exists already. */
MUST_CHECK int directory_make(int parent, const char *name);
/* Removes a subdirectory, which must be empty. */
int directory_remove(int parent, const char *name);
int directory_sync(int directory);

/* Appends the names of all entries but "." and "..", each with its terminating zero. */
MUST_CHECK int directory_list(int directory, struct buffer *names);

/* Iterates over the result of directory_list. Returns the name at the offset `*at` and advances
 * that offset, or returns NULL at the end. */
static inline const char *directory_next(const struct buffer *names, size_t *at)
{
    const char *name = *at < names->size ? (const char *)names->data + *at : NULL;

    *at += name ? strlen(name) + 1 : 0;
    return name;
}

int64_t directory_entry_size(int directory, const char *path);
/* Returns true if the entry is a symbolic link or a mount point. */
bool directory_is_link_or_mount(int parent, const char *name);
/* Returns true if the file `state` is a copy of the one that the node wrote (originals.h). */
bool directory_state_is_copy(int directory);

MUST_CHECK int directory_rename(int from, const char *name, int to, const char *new_name);
int directory_unlink(int directory, const char *name);

/* Reads up to `size` bytes from the file `name`, and returns how many it has read. */
MUST_CHECK int64_t directory_read(int directory, const char *name, uint64_t offset, uint64_t size,
                                  uint8_t *ret_bytes);
MUST_CHECK int directory_read_whole(int directory, const char *name, struct buffer *buffer);
/* These two write to the file `name` and sync it. They create it if it is missing. With `marked`,
 * the file gets the mark that tells it from its copies (originals_mark). */
MUST_CHECK int directory_write(int directory, const char *name, uint64_t offset,
                               struct bytes bytes);
MUST_CHECK int directory_write_whole(int directory, const char *name, struct bytes bytes,
                                     bool marked);

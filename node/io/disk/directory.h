/* SPDX-License-Identifier: Apache-2.0
 *
 * The file operations that a starting node performs on its stores. directory.c makes the system
 * calls. The simulator links tests/sim/world/directory.c instead, and so runs the same start on
 * simulated files. A directory is a descriptor, and a negative result is -errno. */
#pragma once

#include "proto/base/bytes.h"

MUST_CHECK int directory_open(int parent, const char *name);
void directory_close(const int *directory);                  /* for CLEANUP; it ignores -errno */
MUST_CHECK int directory_make(int parent, const char *name); /* It may exist already. */
int directory_remove(int parent, const char *name);          /* It must be empty. */
int directory_sync(int directory);

/* Appends the names of all entries but "." and "..", each with its terminating zero. */
MUST_CHECK int directory_list(int directory, struct buffer *names);

/* Returns the listed name that begins at `*at`, and moves `*at` on. NULL marks the end. */
static inline const char *directory_next(const struct buffer *names, size_t *at)
{
    const char *name = *at < names->size ? (const char *)names->data + *at : NULL;

    *at += name ? strlen(name) + 1 : 0;
    return name;
}

int64_t directory_entry_size(int directory, const char *path);
bool directory_is_elsewhere(int parent, const char *name); /* a symbolic link or a mount point */
bool directory_state_is_copy(int directory);               /* as in originals.h */

MUST_CHECK int directory_rename(int from, const char *name, int to, const char *new_name);
int directory_unlink(int directory, const char *name);

/* Returns how many bytes it has read. */
MUST_CHECK int64_t directory_read(int directory, const char *name, uint64_t offset, uint64_t size,
                                  uint8_t *ret_bytes);
MUST_CHECK int directory_read_whole(int directory, const char *name, struct buffer *buffer);
/* These two make the file if it is missing, and sync it. `marked` asks for originals_mark. */
MUST_CHECK int directory_write(int directory, const char *name, uint64_t offset,
                               struct bytes bytes);
MUST_CHECK int directory_write_whole(int directory, const char *name, struct bytes bytes,
                                     bool marked);

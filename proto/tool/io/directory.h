/* SPDX-License-Identifier: Apache-2.0
 *
 * Files and directories that must outlast a crash. Functions that return int give 0 or a negative
 * errno. What they create is for its owner only. */
#pragma once

#include "proto/base/base.h"

#include <stdio.h>

/* Creates the directory and its parents. It is no error if they exist already. */
MUST_CHECK int directory_make(const char *path);
MUST_CHECK int directory_sync(const char *path);
/* Syncs the directory that contains `path`, so that a new name outlasts a crash. */
MUST_CHECK int directory_sync_parent(const char *path);
/* Calls `visit` for each name that does not begin with a dot. `visit` may remove the file that it
 * is given. */
MUST_CHECK int directory_each(const char *path, void (*visit)(void *context, const char *name),
                              void *context);
/* Whether `path`, which need not exist, is `directory` or lies below it. */
bool directory_contains(const char *directory, const char *path);
bool files_share_device(const char *one, const char *other);
/* Both return the room that is left on the file system, or 0 if it does not tell. */
uint64_t directory_free_bytes(const char *path);
uint64_t file_free_bytes(FILE *file);

/* Opens a file for reading, or returns NULL and sets errno. It opens only regular files, so that it
 * cannot block. */
FILE *file_open(const char *path);
FILE *file_create(const char *path);
MUST_CHECK int file_sync_and_close(FILE *file); /* closes the file even if the sync fails */
MUST_CHECK int file_close(FILE *file);
MUST_CHECK int file_size(const char *path, uint64_t *ret_size);
MUST_CHECK int file_empty(const char *path);
MUST_CHECK int file_move(const char *from, const char *to);
int file_remove(const char *path); /* a missing file is no error */
/* Returns NULL and sets errno on failure. */
FILE *file_append(const char *path, bool creates);
/* If this process is root, gives the file to the owner of `directory`. Otherwise one run with sudo
 * would leave files that the user of a scheduled job cannot open. */
void file_give_to_owner_of(const char *path, const char *directory);

/* Both return a descriptor for file_unlock, or a negative errno. A lock is also released when the
 * process ends. file_lock_exclusive creates the file, and never waits. A call that does not wait
 * fails with -EWOULDBLOCK if the file is locked. */
MUST_CHECK int file_lock_exclusive(const char *path);
MUST_CHECK int file_lock_shared(const char *path, bool waits);
void file_unlock(int fd); /* ignores a negative `fd` */

/* SPDX-License-Identifier: Apache-2.0
 *
 * The files beside the log: the data directory with its lock, `identity` and `cluster`, and the
 * files FORMAT and state in its directory `store`. Small files are always written whole. An error
 * is reported as a sentence that names the file, the problem and the remedy. */
#pragma once

#include "node/node.h"
#include "proto/crypto/identity.h"

/* After an error of its device, ext4 and btrfs turn read-only, and XFS answers every call with EIO.
 */
#define DATA_DIR_REMOUNT                                                                           \
    "after an error of its device, a file system takes no writes until it is unmounted and "       \
    "mounted again"

/* A save of a small file that failed for lack of space. */
struct failed_save {
    const char *cause; /* as from data_dir_advice; NULL: there is none */
    enum node_file file;
    size_t size;
};

struct data_dir {
    const char *path; /* the caller's */
    int directory, store, lock;
    struct failed_save failed_save; /* the one that has ended this run */
};

/* Opens the directory and locks it, so that a second process is refused. Missing directories are
 * made only with `create`. */
MUST_CHECK int data_dir_open(struct data_dir *data, const char *path, bool create,
                             char ret_error[static NODE_ERROR_SIZE]);

/* Opens the same directory for one of `loops` loops. The result's `store` is the directory `store`
 * itself if there is a single loop. Otherwise it is `store/loopN`, which is made if missing. The
 * caller must call data_dir_close. */
MUST_CHECK int data_dir_open_loop(const struct data_dir *data, unsigned loop, unsigned loops,
                                  struct data_dir *ret_data,
                                  char ret_error[static NODE_ERROR_SIZE]);

/* Opens the same directory with `store/name` as its `store`, and makes that if it is missing. */
MUST_CHECK int data_dir_open_fresh(const struct data_dir *data, const char *name,
                                   struct data_dir *ret_data,
                                   char ret_error[static NODE_ERROR_SIZE]);

/* Reads the identity; makes one under `name` if there is neither one nor a store. */
MUST_CHECK int data_dir_identity(struct data_dir *data, const char *name,
                                 struct identity *ret_identity,
                                 char ret_error[static NODE_ERROR_SIZE]);

/* Checks directory and identity without locking or changing them. `ret_identity` is untouched if
 * there is none yet. If `name` is NULL, the identity may have any. data_dir_close is due. */
MUST_CHECK int data_dir_inspect(struct data_dir *data, const char *path, const char *name,
                                struct identity *ret_identity,
                                char ret_error[static NODE_ERROR_SIZE]);

/* Appends the file's content to `buffer`. If there is no such file, *ret_exists is false. */
MUST_CHECK int data_dir_read(struct data_dir *data, enum node_file file, struct buffer *buffer,
                             bool *ret_exists, char ret_error[static NODE_ERROR_SIZE]);

/* Writes the file new, syncs it, renames it into place, syncs the directory. 0 or -errno. On a full
 * disk it uses the file's slots (slots.h). If those do not help, the spares (segment_pool.h) make
 * room. */
MUST_CHECK int data_dir_replace(struct data_dir *data, enum node_file file, struct bytes bytes);
/* The same for a running node, which also keeps the slots ready. */
MUST_CHECK int data_dir_save(struct data_dir *data, enum node_file file, struct bytes bytes);
/* Returns the cause and the remedy for the error `r` of data_dir_replace or data_dir_save. */
const char *data_dir_advice(const struct data_dir *data, enum node_file file, int r);

/* Whether the file's directory has ample room for it now. The test writes a file and removes it. */
bool data_dir_has_room(const struct data_dir *data, const struct failed_save *save);

/* Whether -errno means that blocks, inodes or a quota are used up. */
bool data_dir_lacks_space(int r);

/* Returns the bytes that the spares of all loops take on the file system of this `store`. */
uint64_t data_dir_spare_bytes(const struct data_dir *data);
/* Removes a spare of any loop from the file system of `directory`. False: there is none. */
MUST_CHECK bool data_dir_make_room(const struct data_dir *data, int directory);

/* Creates `path`, exclusively and readable by its owner only, with these bytes, synced: whole or
 * not at all. 0 or -errno. */
MUST_CHECK int secret_file_create(int directory, const char *path, struct bytes bytes);
enum { SECRET_FILE_SIZE_MAX = 4096 }; /* for the identity and the cluster's keys */
/* Reads a file that nobody else may read, of at most `size_max` bytes. */
MUST_CHECK int secret_file_read(int directory, const char *path, size_t size_max,
                                struct buffer *buffer, char ret_error[static NODE_ERROR_SIZE]);
/* Reads a file that grants access but holds no secret: others may read it, but not change it. */
MUST_CHECK int access_file_read(const char *path, size_t size_max, struct buffer *buffer,
                                char ret_error[static NODE_ERROR_SIZE]);

/* Returns the file's name within the data directory or within `store`. */
const char *data_dir_file_name(enum node_file file);

void data_dir_close(struct data_dir *data);

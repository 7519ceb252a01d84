/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens and locks a node's data directory, and reads and writes its small files. Those are
 * `identity` and `cluster`, and the files `FORMAT` and `state` in the subdirectory `store`. Small
 * files are always written whole. An error message names the file, the problem and the remedy. */
#pragma once

#include "node/node.h"
#include "proto/crypto/identity.h"

/* Advice for error messages. After a device error, ext4 and btrfs turn read-only, and XFS answers
 * every call with EIO. */
#define DATA_DIR_REMOUNT                                                                           \
    "after an error of its device, a file system takes no writes until it is unmounted and "       \
    "mounted again"

/* A save of a small file that failed for lack of space. */
struct failed_save {
    const char *cause; /* the text from data_dir_advice; NULL if no save has failed */
    enum node_file file;
    size_t size;
};

struct data_dir {
    const char *path; /* owned by the caller */
    int directory, store, lock;
    struct failed_save failed_save; /* set when a save finds no space, which ends the run */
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

/* Opens a second handle to the data directory, whose `store` is the subdirectory `store/name`. It
 * creates that subdirectory if it is missing. */
MUST_CHECK int data_dir_open_fresh(const struct data_dir *data, const char *name,
                                   struct data_dir *ret_data,
                                   char ret_error[static NODE_ERROR_SIZE]);

/* Returns false only if the file `identity` is known to be missing. */
bool data_dir_has_identity(const struct data_dir *data);
/* Reads the node's identity. If the directory has neither an identity nor a store, and none of its
 * folders has an identity, it creates one with this name. */
MUST_CHECK int data_dir_identity(struct data_dir *data, const char *name,
                                 struct identity *ret_identity,
                                 char ret_error[static NODE_ERROR_SIZE]);

/* Checks the directory and its identity, without locking or changing them. If there is no identity
 * yet, `ret_identity` is left untouched. If `name` is NULL, the identity may have any name. Call
 * data_dir_close afterwards, even after a failure. */
MUST_CHECK int data_dir_inspect(struct data_dir *data, const char *path, const char *name,
                                struct identity *ret_identity,
                                char ret_error[static NODE_ERROR_SIZE]);

/* Appends the file's content to `buffer`. If there is no such file, *ret_exists is false. */
MUST_CHECK int data_dir_read(struct data_dir *data, enum node_file file, struct buffer *buffer,
                             bool *ret_exists, char ret_error[static NODE_ERROR_SIZE]);

/* Replaces a small file atomically, by writing a new file and renaming it. It syncs the file and
 * its directory, and returns 0 or -errno. On a full disk it writes into one of the file's
 * preallocated slots (slots.h). If that fails too, it deletes spare segment files (segment_pool.h)
 * to make room. */
MUST_CHECK int data_dir_replace(struct data_dir *data, enum node_file file, struct bytes bytes);
/* Replaces a small file like data_dir_replace, and also preallocates its slots for later saves. A
 * running node uses this function. */
MUST_CHECK int data_dir_save(struct data_dir *data, enum node_file file, struct bytes bytes);
/* Returns the cause and the remedy for the error `r` of data_dir_replace or data_dir_save. */
const char *data_dir_advice(const struct data_dir *data, enum node_file file, int r);

/* Returns true if the save that failed would now fit, with a good margin. To find out, it writes a
 * test file and removes it again. */
bool data_dir_has_room(const struct data_dir *data, const struct failed_save *save);

/* Returns true if the error `r`, which is -errno, means that blocks, inodes or a quota are used
 * up. */
bool data_dir_lacks_space(int r);

/* Returns the total size of the spare segment files of all loops, as far as they lie on the same
 * file system as `data->store`. */
uint64_t data_dir_spare_bytes(const struct data_dir *data);
/* Deletes one spare segment file, of any loop, from the file system of `directory`. Returns false
 * if there is none. */
MUST_CHECK bool data_dir_make_room(const struct data_dir *data, int directory);

/* Creates a file with these bytes that only its owner may read. The file is synced, and appears
 * either complete or not at all. Returns 0 or -errno, and fails if `path` exists already. */
MUST_CHECK int secret_file_create(int directory, const char *path, struct bytes bytes);
/* Explains a failure of secret_file_create. */
const char *secret_file_error(int r);
enum { SECRET_FILE_SIZE_MAX = 4096 }; /* for the identity and the cluster's keys */
/* Reads a file that holds a secret. It refuses the file if other users may open it, or if it has
 * more than `size_max` bytes. */
MUST_CHECK int secret_file_read(int directory, const char *path, size_t size_max,
                                struct buffer *buffer, char ret_error[static NODE_ERROR_SIZE]);
/* Reads a file that grants access but holds no secret, such as client_auth_file. It refuses the
 * file if other users may change it. */
MUST_CHECK int access_file_read(const char *path, size_t size_max, struct buffer *buffer,
                                char ret_error[static NODE_ERROR_SIZE]);

/* Returns the file's name within the data directory or within `store`. */
const char *data_dir_file_name(enum node_file file);

void data_dir_close(struct data_dir *data);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The directory of backups: its locks, the names of its files, and its manifests. A file is written
 * in unfinished/, synced, and then moved to its place. A manifest moves only when all its layers
 * are synced in theirs, so a crash leaves at most files that no backup needs.
 *
 * Functions that return false have left a sentence for backup_dir_error. */
#pragma once

#include "proto/tool/backup/files/generation.h"
#include "proto/tool/backup/files/manifest.h"

#define DIR_DATA       "data"
#define DIR_MANIFESTS  "manifests"
#define DIR_UNFINISHED "unfinished"
/* For each destination of --copy (copy.h), the directory has a file whose name begins with this. A
 * thinning appends the path of each file that it removes to all these lists, so that the next copy
 * can remove it from the destination too. */
#define DIR_REMOVED    "removed"

enum { DIR_PATH_SIZE = 4096, BACKUPS_MAX = 100000 };

struct backup_file {
    /* The two numbers in the manifest's name. A thinning that rewrites the manifest gives it the
     * next generation. */
    uint64_t number, generation;
    uint64_t ended_ms; /* Only catalog.c uses `ended_ms` and `has_files`. */
    bool has_files;
};

struct backup_dir {
    char *path;
    struct stream_codec codec;
    bool is_scratch; /* It need not outlast a crash (scratch.h). */
    int writer_lock, reader_lock;
    struct backup_file *files; /* one for each backup, the oldest first (catalog.h) */
    size_t count;
    /* How many manifests were left out of `files` because they need another encryption key, or
     * none. */
    size_t of_other_keys;
    uint64_t bytes_added, bytes_removed;
    char error[BACKUP_ERROR_SIZE];
    bool error_is_damage;  /* A file is damaged or missing, or the disk has failed to read it. */
    bool error_is_content; /* The damaged file could be read, but its content is wrong. */
    /* The system refuses to read the file, which may therefore be intact. */
    bool error_is_unreadable;
    bool error_is_key;  /* The file needs another encryption key, or none. */
    bool error_is_full; /* A write has failed for lack of space. */
    /* During a thinning, this holds an open FILE * for each list of removed files (DIR_REMOVED). */
    struct buffer removed;
};

struct path {
    char text[DIR_PATH_SIZE];
};

/* dir_fail and dir_fail_reading set the error, and return false. */
bool dir_fail(struct backup_dir *dir, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
bool dir_fail_reading(struct backup_dir *dir, const struct path *path, int outcome);
void dir_forget_error(struct backup_dir *dir);

/* Returns the path of `folder`, which is a folder or file at the top of the directory. If `name` is
 * not NULL, it returns the path of that file within the folder. */
const char *dir_path(const struct backup_dir *dir, const char *folder, const char *name,
                     struct path *ret_path);
void dir_layer_path(const struct backup_dir *dir, const uint8_t id[static STREAM_ID_SIZE],
                    enum stream_kind kind, struct path *ret_path);
void dir_manifest_path(const struct backup_dir *dir, struct backup_file file,
                       struct path *ret_path);
bool dir_names_removed_list(const char *name);
/* Releases the reader's lock, so that a thinning can run. From now on, files may vanish at any
 * time. */
void dir_admit_thinning(struct backup_dir *dir);
/* The first 64 bits of a layer's id, which tell layers apart. */
uint64_t layer_key(const struct layer *layer);

/* Creates a file in unfinished/, and opens a stream that writes to it. The caller must end the
 * stream with dir_commit_file or dir_discard, even if this call fails. */
MUST_CHECK bool dir_create(struct backup_dir *dir, const uint8_t id[static STREAM_ID_SIZE],
                           enum stream_kind kind, struct stream *ret_stream);
MUST_CHECK bool dir_check_writing(struct backup_dir *dir, const struct stream *stream);
MUST_CHECK bool dir_commit_file(struct backup_dir *dir, struct stream *stream,
                                const struct path *to);
/* Ends the writing of an unfinished file, and lets the stream read it from its beginning. */
MUST_CHECK bool dir_reread(struct backup_dir *dir, struct stream *stream);
/* Removes the stream's unfinished file. After dir_commit_file it does nothing. */
void dir_discard(struct backup_dir *dir, struct stream *stream);
MUST_CHECK bool dir_draw_id(struct backup_dir *dir, uint8_t ret_id[static STREAM_ID_SIZE]);

MUST_CHECK bool dir_load(struct backup_dir *dir, size_t index, struct manifest *ret_manifest);
MUST_CHECK bool dir_load_file(struct backup_dir *dir, struct backup_file file,
                              struct manifest *ret_manifest);
/* Saves the manifest of a new backup, in a file named after its `number` and `generation`. */
MUST_CHECK bool dir_add(struct backup_dir *dir, const struct manifest *manifest);
MUST_CHECK bool dir_replace(struct backup_dir *dir, size_t index, const struct manifest *manifest);

/* The progress is a manifest of what an unfinished backup has saved so far. The next run builds on
 * it. */
MUST_CHECK bool dir_load_progress(struct backup_dir *dir, struct manifest *ret_manifest);
MUST_CHECK bool dir_save_progress(struct backup_dir *dir, const struct manifest *manifest);
void dir_remove_progress(struct backup_dir *dir);

/* Removes the manifest of each backup whose element of `kept` is false, and the superseded
 * generations of all others. If `kept` is NULL, all backups are kept. */
MUST_CHECK bool dir_remove_manifests(struct backup_dir *dir, const bool *kept);
void dir_remove_layer(struct backup_dir *dir, const struct layer *layer);
MUST_CHECK bool dir_remove_layers(struct backup_dir *dir,
                                  bool (*is_needed)(const void *context, uint64_t key),
                                  const void *context);

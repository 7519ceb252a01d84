/* SPDX-License-Identifier: Apache-2.0
 *
 * The directory of backups: its locks, the names of its files, and its manifests. A file is written
 * in unfinished/, synced, and then moved to its place. A manifest moves only when all its layers
 * are synced in theirs, so a crash leaves at most files that no backup needs.
 *
 * Functions that return false have left a sentence for backup_dir_error. */
#pragma once

#include "deploy/tool/backup/files/generation.h"
#include "deploy/tool/backup/files/manifest.h"

#define DIR_DATA       "data"
#define DIR_MANIFESTS  "manifests"
#define DIR_UNFINISHED "unfinished"
/* Each destination of a copy (copy.h) has a list whose name begins with this. A thinning appends
 * the path of each removed file to all lists, so that the next copies can remove them too. */
#define DIR_REMOVED    "removed"

enum { DIR_PATH_SIZE = 4096, BACKUPS_MAX = 100000 };

struct backup_file {
    uint64_t number, generation; /* a thinning writes a manifest anew, with the next generation */
    uint64_t ended_ms;           /* these two are only for catalog.c */
    bool has_files;
};

struct backup_dir {
    char *path;
    struct stream_codec codec;
    int writer_lock, reader_lock;
    struct backup_file *files; /* one for each backup, the oldest first (catalog.h) */
    size_t count;
    size_t of_other_keys; /* manifests that are left out, because they are encrypted otherwise */
    uint64_t bytes_added, bytes_removed;
    char error[BACKUP_ERROR_SIZE];
    bool error_is_damage;     /* A file is damaged or missing, or the disk has failed to read it. */
    bool error_is_content;    /* The damaged file could be read, but its content is wrong. */
    bool error_is_unreadable; /* the system does not let it be read, so it may be intact */
    bool error_is_key;        /* the file needs another encryption key, or none */
    bool error_is_full;       /* a write has failed for lack of space */
    struct buffer removed;    /* FILE *: the lists of DIR_REMOVED, during a thinning */
};

struct path {
    char text[DIR_PATH_SIZE];
};

/* dir_fail and dir_fail_reading set the error, and return false. */
bool dir_fail(struct backup_dir *dir, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
bool dir_fail_reading(struct backup_dir *dir, const struct path *path, int outcome);
void dir_forget_error(struct backup_dir *dir);

/* The path of a folder or file at the top, or with `name`, of a file in that folder. */
const char *dir_path(const struct backup_dir *dir, const char *folder, const char *name,
                     struct path *ret_path);
void dir_layer_path(const struct backup_dir *dir, const uint8_t id[static STREAM_ID_SIZE],
                    enum stream_kind kind, struct path *ret_path);
void dir_manifest_path(const struct backup_dir *dir, struct backup_file file,
                       struct path *ret_path);
bool dir_names_removed_list(const char *name);
/* Gives up a reader's lock. From now on, files may vanish at any time. */
void dir_admit_thinning(struct backup_dir *dir);
/* The first 64 bits of a layer's id, which tell layers apart. */
uint64_t layer_key(const struct layer *layer);

/* Begins a stream in unfinished/. It needs dir_finish or dir_discard, also after a failure. */
MUST_CHECK bool dir_create(struct backup_dir *dir, const uint8_t id[static STREAM_ID_SIZE],
                           enum stream_kind kind, struct stream *ret_stream);
MUST_CHECK bool dir_check_writing(struct backup_dir *dir, const struct stream *stream);
MUST_CHECK bool dir_finish(struct backup_dir *dir, struct stream *stream, const struct path *to);
void dir_discard(struct backup_dir *dir, struct stream *stream); /* harmless after dir_finish */
MUST_CHECK bool dir_draw_id(struct backup_dir *dir, uint8_t ret_id[static STREAM_ID_SIZE]);

MUST_CHECK bool dir_load(struct backup_dir *dir, size_t index, struct manifest *ret_manifest);
MUST_CHECK bool dir_load_file(struct backup_dir *dir, struct backup_file file,
                              struct manifest *ret_manifest);
/* The manifest's name is made of its `number` and its `generation`. */
MUST_CHECK bool dir_add(struct backup_dir *dir, const struct manifest *manifest);
MUST_CHECK bool dir_replace(struct backup_dir *dir, size_t index, const struct manifest *manifest);

/* What an unfinished backup has saved so far, for the next one to build on. */
MUST_CHECK bool dir_load_progress(struct backup_dir *dir, struct manifest *ret_manifest);
MUST_CHECK bool dir_save_progress(struct backup_dir *dir, const struct manifest *manifest);
void dir_remove_progress(struct backup_dir *dir);

/* Keeps the backups for which `kept` (NULL: all) is true, and only one generation of each. */
MUST_CHECK bool dir_remove_manifests(struct backup_dir *dir, const bool *kept);
void dir_remove_layer(struct backup_dir *dir, const struct layer *layer);
MUST_CHECK bool dir_remove_layers(struct backup_dir *dir,
                                  bool (*is_needed)(const void *context, uint64_t key),
                                  const void *context);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a directory of backups (manual/reference/backup-format.md), without a cluster.
 *
 *     dir = backup_dir_open(path, key_file, BACKUP_READ, error);
 *     backup_info(dir, index, &info);
 *     reader = backup_reader_new(dir, &info);
 *     while (backup_read(reader, &record))
 *         ...
 *     if (backup_dir_error(dir)[0]) ...
 *
 * Keys come in ascending order of backup_position, with plain keys and registers mixed. Keys of one
 * position come in any order. `list` has the same order in the cluster that was saved, but not in
 * one with another ring seed, nor for a bucket under another name. To look up live keys there, sort
 * a bounded batch of them by backup_position, and read the backup once for each batch. A reader
 * takes at most 12 MiB, and twice the size of the present key. */
#pragma once

#include "deploy/tool/backup/export/export_file.h"
#include "proto/base/hash.h"

enum { BACKUP_ERROR_SIZE = 1024, BACKUP_BUCKETS_MAX = 64, BACKUP_PREFIXES_MAX = 8 };

enum backup_access {
    BACKUP_READ,  /* works on a read-only disk; waits for a thinning, and keeps the next one out */
    BACKUP_WRITE, /* creates the directory; fails while a backup or a thinning runs */
    BACKUP_COPY,  /* as BACKUP_READ, but needs a disk that can be written */
    BACKUP_THIN,  /* fails while anybody else has the directory open */
};

struct backup_name {
    uint8_t size;
    uint8_t data[SHOAL_BUCKET_SIZE_MAX];
};

/* The buckets that a backup was to save. Without names and prefixes these are all. */
struct backup_scope {
    unsigned bucket_count; /* named on the command line; sorted */
    struct backup_name buckets[BACKUP_BUCKETS_MAX];
    unsigned prefix_count; /* otherwise: the token reached only the buckets that begin so */
    struct backup_name prefixes[BACKUP_PREFIXES_MAX];
};

struct backup_info {
    uint64_t number;             /* the first backup of a directory has 1 */
    uint64_t generation;         /* the rest of its manifest's name (files/generation.h) */
    uint64_t begun_ms, ended_ms; /* the cluster's Unix time */
    char cluster_id[17];
    uint8_t ring_seed[HASH_KEY_SIZE];
    struct key_limits limits; /* of that cluster */
    struct backup_scope scope;
    unsigned partitions; /* of that cluster; a manifest has it only together with groups */
    unsigned grouped_count;
    struct grouped_bucket grouped[GROUPED_BUCKETS_MAX]; /* those within the scope, sorted */
    uint64_t keys;                                      /* intact keys that backup_read returns */
    uint64_t damaged;                                   /* keys that the cluster could not read */
};

enum backup_fault {
    BACKUP_KEY_INTACT,
    BACKUP_KEY_LOST, /* a file is damaged; `key` is NULL, or an older one that gives the names */
    BACKUP_KEY_IN_DOUBT, /* it is intact, but a newer layer that is lost may have changed it */
};

/* What damaged files hide, beyond the keys that are known to be lost. */
struct backup_doubts {
    uint64_t deletions;      /* at most so many keys that were given out had been deleted */
    unsigned unknown_layers; /* layers that have lost both their index and their data */
};

struct backup_record {
    uint64_t position;
    /* As export_read gives it, with `unedited`, `source` and `key_expires_ms`; `line` counts the
     * keys from 1. Values and items may have expired since. The caller frees it with mem_free. */
    struct export_key *key;
    /* The cluster could not read this key, so `key` has only names. These are empty if the damage
     * had destroyed them. A restore must not delete a live key at this position. */
    bool damaged;
    enum backup_fault fault;  /* only after backup_skip_damage */
    struct shoal_bytes entry; /* packed (files/entry.h); valid until the next read */
};

struct backup_dir;
struct backup_reader;

/* `key_file` is that of --encryption-key-file. NULL: the backups are not encrypted. If it returns
 * NULL, `ret_error` has a sentence. */
struct backup_dir *backup_dir_open(const char *path, const char *key_file,
                                   enum backup_access access,
                                   char ret_error[static BACKUP_ERROR_SIZE]);
void backup_dir_close(struct backup_dir *dir); /* it may be NULL */
/* Why the last call with this directory or one of its readers has failed; "": it has not. */
const char *backup_dir_error(const struct backup_dir *dir);

/* The finished backups, oldest first. */
size_t backup_count(const struct backup_dir *dir);
/* Finds the backup with this number. It fails if there is none, or more than one. */
MUST_CHECK bool backup_find(struct backup_dir *dir, uint64_t number, size_t *ret_index);
MUST_CHECK bool backup_info(struct backup_dir *dir, size_t index, struct backup_info *ret_info);
/* Whether the backup has all keys of this bucket. Of other buckets it says nothing. */
bool backup_covers(const struct backup_info *info, struct shoal_bytes bucket);
struct groups backup_groups(const struct backup_info *info); /* a view, which is only for reading */
uint64_t backup_position(const struct backup_info *info, struct shoal_bytes bucket,
                         struct shoal_bytes key, bool is_register);

/* NULL: backup_dir_error says why. Several readers may be open at once. */
struct backup_reader *backup_reader_new(struct backup_dir *dir, const struct backup_info *info);
/* False: the end, or backup_dir_error. Every key has passed its checksum before it is given out.
 * The position, as a share of 2^64, says how much is done. */
MUST_CHECK bool backup_read(struct backup_reader *reader, struct backup_record *ret_record);
/* Invalidates the last record's `entry`. If that was large, this frees memory for storing the
 * key. */
void backup_release_entry(struct backup_reader *reader);
/* After an error: the next reads go on with all that is intact (files/salvage.h). False: the error
 * is not damage, such as a missing permission, and reading cannot go on. */
MUST_CHECK bool backup_skip_damage(struct backup_reader *reader);
struct backup_doubts backup_doubts(const struct backup_reader *reader);
/* The next reads give only the part of the ring that has this position. */
void backup_reader_limit(struct backup_reader *reader, uint64_t position);
void backup_reader_free(struct backup_reader *reader); /* it may be NULL */

/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a directory of backups (BACKUP_FORMAT.md), without a cluster.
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

#include "proto/base/hash.h"
#include "proto/model/indexes.h"
#include "proto/tool/backup/export/export_file.h"

constexpr int BACKUP_ERROR_SIZE = 1024;
constexpr int BACKUP_BUCKETS_MAX = 64;
constexpr int BACKUP_PREFIXES_MAX = 8;

enum backup_access {
    /* Waits until no thinning runs, and keeps new ones out. It works on a read-only disk. */
    BACKUP_READ,
    /* Creates the directory if necessary. It fails while a backup or a thinning runs. */
    BACKUP_WRITE,
    BACKUP_COPY, /* Like BACKUP_READ, but needs a disk that can be written. */
    BACKUP_THIN, /* Fails while any other process has the directory open. */
};

struct backup_name {
    uint8_t size;
    uint8_t data[SHOAL_BUCKET_SIZE_MAX];
};

/* The buckets that a backup covers. If it has neither names nor prefixes, it covers all buckets. */
struct backup_scope {
    unsigned bucket_count; /* The buckets that were named on the command line, sorted. */
    struct backup_name buckets[BACKUP_BUCKETS_MAX];
    /* If no bucket was named, these are the prefixes to which the token was limited. */
    unsigned prefix_count;
    struct backup_name prefixes[BACKUP_PREFIXES_MAX];
};

/* Whether a backup has its registers as they were at one moment (whole/README.md). */
enum backup_moment {
    BACKUP_MOMENT_UNKNOWN, /* a tool before 1.0 wrote it, or it has no registers and no cut */
    BACKUP_ONE_MOMENT,
    BACKUP_MANY_MOMENTS, /* it has registers, and its cut has failed */
};

struct backup_info {
    uint64_t number;     /* the first backup of a directory has 1 */
    uint64_t generation; /* The second number in the manifest's name (files/generation.h). */
    uint64_t begun_ms, ended_ms; /* the cluster's Unix time */
    enum backup_moment moment;
    char cluster_id[17];
    uint8_t ring_seed[HASH_KEY_SIZE];
    struct key_limits limits; /* the limits of the saved cluster */
    struct backup_scope scope;
    /* The number of partitions of the saved cluster. A manifest stores it only from version 2
     * on. */
    unsigned partitions;
    unsigned grouped_count;
    /* The covered buckets that have groups, sorted. */
    struct grouped_bucket grouped[GROUPED_BUCKETS_MAX];
    unsigned index_count;
    struct declared_index indexes[INDEXES_MAX]; /* the secondary indexes of the covered buckets */
    uint64_t keys;                              /* intact keys that backup_read returns */
    uint64_t damaged;                           /* keys that the cluster could not read */
};

enum backup_mark {
    BACKUP_MAY_LACK_REGISTERS = 1 << 0, /* too few owners of some registers voted */
    BACKUP_MAY_BE_TORN = 1 << 1,        /* it may have a part of a transaction */
    BACKUP_MARKS_ALL = BACKUP_MAY_LACK_REGISTERS | BACKUP_MAY_BE_TORN,
};

enum backup_fault {
    BACKUP_KEY_INTACT,
    /* The key was in a damaged file. The record's `key` is NULL, or an older version that gives the
     * names. */
    BACKUP_KEY_LOST,
    /* The key is intact, but a newer layer that is lost may have changed it. */
    BACKUP_KEY_IN_DOUBT,
};

/* What damaged files hide, beyond the keys that are known to be lost. */
struct backup_doubts {
    uint64_t deletions;      /* Up to this many of the returned keys had in fact been deleted. */
    unsigned unknown_layers; /* layers that have lost both their index and their data */
};

struct backup_record {
    uint64_t position;
    /* The key, in the form that export_read returns. `unedited`, `source` and `key_expires_ms` are
     * set, and `line` counts the keys from 1. Values and items may have expired since the backup.
     * The caller frees the key with mem_free. */
    struct export_key *key;
    /* The cluster could not read this key, so `key` has only names. These are empty if the damage
     * had destroyed them. A restore must not delete a live key at this position. */
    bool damaged;
    enum backup_fault fault; /* Always BACKUP_KEY_INTACT until backup_skip_damage is called. */
    /* The key in its packed form (files/entry.h), which is valid until the next read. */
    struct shoal_bytes entry;
};

struct backup_dir;
struct backup_reader;
struct manifest;

/* Opens a directory of backups. `key_file` is the value of --encryption-key-file, or NULL if the
 * backups are not encrypted. On failure it returns NULL, and writes the reason into `ret_error`. */
struct backup_dir *backup_dir_open(const char *path, const char *key_file,
                                   enum backup_access access,
                                   char ret_error[static BACKUP_ERROR_SIZE]);
void backup_dir_close(struct backup_dir *dir); /* `dir` may be NULL */
/* Returns why the last call on this directory or one of its readers has failed, or "" if it has
 * not. */
const char *backup_dir_error(const struct backup_dir *dir);

/* Returns the number of finished backups. The oldest has the index 0. */
size_t backup_count(const struct backup_dir *dir);
/* Finds the backup with this number. It fails if there is none, or more than one. */
MUST_CHECK bool backup_find(struct backup_dir *dir, uint64_t number, size_t *ret_index);
MUST_CHECK bool backup_info(struct backup_dir *dir, size_t index, struct backup_info *ret_info);
/* Whether the backup covers this bucket, and so has all its keys. A backup says nothing about a
 * bucket that it does not cover. */
bool backup_covers(const struct backup_info *info, struct shoal_bytes bucket);
/* Returns the backup's groups. The result points into `info`, and must not be changed or freed. */
struct groups backup_groups(const struct backup_info *info);
uint64_t backup_position(const struct backup_info *info, struct shoal_bytes bucket,
                         struct shoal_bytes key, bool is_register);

/* Returns NULL on failure, and backup_dir_error says why. Several readers may be open at once. */
struct backup_reader *backup_reader_new(struct backup_dir *dir, const struct backup_info *info);
/* The same for a backup whose manifest has not been written yet. It cannot fail. */
struct backup_reader *backup_reader_of(struct backup_dir *dir, const struct manifest *manifest);
/* Reads the next key, whose checksum has been verified. Returns false at the end, or after a
 * failure, which sets backup_dir_error. The record's position, as a share of 2^64, says how much
 * has been read. */
MUST_CHECK bool backup_read(struct backup_reader *reader, struct backup_record *ret_record);
/* Frees the buffer behind the last record's `entry` if it is large, so that there is more memory
 * for storing the key. `entry` must not be used afterwards. */
void backup_release_entry(struct backup_reader *reader);
/* Call this after a failed read, to make the next reads go on with whatever is intact
 * (files/salvage.h). Returns false if reading cannot go on because the failure was not damage, but
 * for example a missing permission. */
MUST_CHECK bool backup_skip_damage(struct backup_reader *reader);
unsigned backup_marks(const struct backup_reader *reader); /* bits of enum backup_mark */
struct backup_doubts backup_doubts(const struct backup_reader *reader);
/* Restricts the next reads to the part (a sixteenth of the ring) that contains this position. */
void backup_reader_limit(struct backup_reader *reader, uint64_t position);
void backup_reader_free(struct backup_reader *reader); /* `reader` may be NULL */

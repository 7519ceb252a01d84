/* SPDX-License-Identifier: Apache-2.0
 *
 * Stores the keys of an export or a backup, many at a time. `import` and `restore` share it.
 *
 *     jobs.c        begins a job for each key, sends the requests in batches, and repeats them
 *     whole.c       stores a key in one request, a put with `whole`
 *     registers.c   stores a register
 *     values.c      stores plain values one by one, beside other values
 *     types.c       does the same for counters, sets and maps, with items.c */
#pragma once

#include "proto/tool/backup/export/export_file.h"
#include "proto/tool/backup/import/report.h"
#include "proto/tool/cli/audit.h"
#include "proto/tool/cli/retry.h"
#include "proto/tool/commands/key_set.h"

/* What happens to a key that the cluster has already. */
enum import_mode {
    IMPORT_MERGE,     /* The key gets the values and items that it lacks. */
    IMPORT_OVERWRITE, /* The key is replaced, unless all of the imported key has expired. */
    IMPORT_ABSENT,    /* The key stays as it is. */
    /* The key is replaced if it differs, unless the imported key is empty or has expired. */
    IMPORT_CHANGED,
    IMPORT_EXACT, /* The key is replaced, or deleted if the imported key is empty or has expired. */
};

enum import_change { IMPORT_ADDS, IMPORT_REPLACES, IMPORT_DELETES };

enum { JOBS_MAX = 768, JOB_SLOTS = 1 << 16 };

struct import {
    struct tool *tool;
    enum import_mode mode;
    struct audit audit;
    /* If set, the import only counts what it would do. IMPORT_MERGE and IMPORT_OVERWRITE do not
     * support that. */
    bool plans;
    /* The keys were saved from this same cluster, in which the versions of registers cannot have
     * fallen. */
    bool same_cluster;
    /* An optional callback for each key that is added, replaced or deleted. */
    void (*on_change)(const struct import *import, const struct export_key *key,
                      enum import_change change);
    /* The keys stored so far, to notice those that come twice. It is unused if its `bytes_max` is
     * 0. */
    struct key_set stored;
    struct import_counts counts;
    bool stopped; /* The import begins no more keys, and has printed the cause. */

    /* The rest is private to this folder, and begins as zeroes. */
    struct job *jobs;
    /* These are indexes into `jobs`. The `ready` jobs have a request that waits to be sent. */
    uint16_t free[JOBS_MAX], ready[JOBS_MAX];
    uint16_t paused[JOBS_MAX]; /* The jobs whose requests have failed and will be repeated. */
    uint16_t slots[JOB_SLOTS]; /* For each 16-bit hash of a key, how many running jobs have it. */
    unsigned job_count, ready_count, paused_count;
    size_t job_bytes;
    uint64_t stepped_us;
    struct patience patience;
    struct key_limits limits;
};

/* Begins to store the key, and takes ownership of it. It waits while too many other keys are under
 * way. A register whose `line` is 0 does not come from a file, so it is deleted without raising its
 * version. */
void import_key(struct import *import, struct export_key *key);
/* Call this regularly while skipping many keys, so that the requests under way do not time out. */
void import_keep_up(struct import *import, uint64_t now_us);
/* Waits until all keys under way are done. Call it even after a failure, so that the counts include
 * those keys. */
void import_finish(struct import *import);
void import_fini(struct import *import);

/* Connects to a node, so that the handle learns the cluster's time, by which values expire. A
 * failure is ignored here, because the writes will report it. */
void import_learn_time(struct tool *tool);
/* Says what a new cluster cannot get back: the versions of locks that the file lacks. Even a file
 * without registers can be of a cluster with locks, because free ones are purged. */
void import_warn_of_fencing_tokens(const struct import *import);
/* Prints a bucket or key in double quotes, with special characters escaped. */
void import_print_name(FILE *file, struct shoal_bytes name);
/* Says on standard error what is wrong with a key of a backup. */
void import_complain_of(struct shoal_bytes bucket, struct shoal_bytes key, const char *code,
                        const char *message);

/* Declares the bucket's groups, unless `of_cluster` says that the cluster has them already, and
 * adds them to that list. No job may be under way. If the import must stop, it prints the cause and
 * returns false. */
MUST_CHECK bool import_declare_groups(struct import *import, struct groups *of_cluster,
                                      const struct grouped_bucket *bucket);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Stores the keys of an export or a backup, many at a time. `import` and `restore` share it.
 *
 *     jobs.c        begins a job for each key, sends the requests in batches, and repeats them
 *     whole.c       stores a key in one request, a put with `whole`
 *     registers.c   stores a register
 *     values.c      stores plain values one by one: beside other values, or for a node before 0.4
 *     types.c       does the same for counters, sets and maps, with items.c */
#pragma once

#include "deploy/tool/backup/export/export_file.h"
#include "deploy/tool/backup/import/report.h"
#include "deploy/tool/cli/retry.h"
#include "deploy/tool/commands/key_set.h"

/* What happens to a key that the cluster has already. */
enum import_mode {
    IMPORT_MERGE,     /* it gets the values and items that it lacks */
    IMPORT_OVERWRITE, /* it is replaced, unless all of the given key has expired */
    IMPORT_ABSENT,    /* it stays as it is */
    IMPORT_CHANGED, /* it is replaced if it differs, unless the given key is empty or has expired */
    IMPORT_EXACT,   /* it is replaced, or deleted if the given key is empty or has expired */
};

enum import_change { IMPORT_ADDS, IMPORT_REPLACES, IMPORT_DELETES };

enum { JOBS_MAX = 768, JOB_SLOTS = 1 << 16 };

struct import {
    struct tool *tool;
    enum import_mode mode;
    bool plans;        /* Counts without writing. Not for IMPORT_MERGE and IMPORT_OVERWRITE. */
    bool same_cluster; /* the keys come from this cluster, where versions cannot fall */
    /* If set, it hears of each key that is added, replaced or deleted. */
    void (*on_change)(const struct import *import, const struct export_key *key,
                      enum import_change change);
    struct key_set stored; /* Finds the keys that come twice, unless its `bytes_max` is 0. */
    struct import_counts counts;
    bool stopped; /* no more keys are begun; the cause was printed */

    /* The rest is private to this folder, and begins as zeroes. */
    struct job *jobs;
    uint16_t free[JOBS_MAX],
        ready[JOBS_MAX];       /* indexes; the requests of `ready` are not yet sent */
    uint16_t paused[JOBS_MAX]; /* their requests have failed, and will be repeated */
    uint16_t slots[JOB_SLOTS]; /* how many jobs have a key with this hash */
    unsigned job_count, ready_count, paused_count;
    size_t job_bytes;
    uint64_t stepped_us;
    struct patience patience;
    struct key_limits limits;
    bool stepwise; /* a node before 0.4 lacks puts with `whole` */
    bool untyped;  /* a node before 0.3 lacks data types */
};

/* Takes over the key, and waits while too many others are under way. A register with `line` 0 does
 * not come from a file, so it is deleted without raising its version. */
void import_key(struct import *import, struct export_key *key);
/* For a caller that skips many keys: keeps the requests under way from timing out. */
void import_keep_up(struct import *import, uint64_t now_us);
/* Waits for all keys. Call it also after a failure, so that the counts include them. */
void import_finish(struct import *import);
void import_fini(struct import *import);

/* Values expire by the cluster's time, which the handle learns when it connects. If no node
 * answers, the writes report that. */
void import_learn_time(struct tool *tool);
void import_print_name(FILE *file, struct shoal_bytes name); /* escaped, in double quotes */
/* Says on standard error what is wrong with a key of a backup. */
void import_complain_of(struct shoal_bytes bucket, struct shoal_bytes key, const char *code,
                        const char *message);

/* Declares the bucket's groups unless the cluster has them, and adds them to that list. No job may
 * be under way. It returns false, with the cause printed, if the import must not go on. */
MUST_CHECK bool import_declare_groups(struct import *import, struct groups *of_cluster,
                                      const struct grouped_bucket *bucket);

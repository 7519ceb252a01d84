/* SPDX-License-Identifier: Apache-2.0
 *
 * What the files of this folder share. */
#pragma once

#include "proto/tool/backup/import/jobs.h"

/* What a job's request is for. A job ends after any step that leaves nothing to do.
 *
 *     JOB_STORES_WHOLE ---> JOB_READS ---> JOB_CLEARS or JOB_SYNCS ---> JOB_WRITES (repeated)
 *                               ^  \_____________________________________^  |
 *                               |___________________________________________|
 *
 * A key goes beyond the first step only if it must be merged or is too large for one request. A
 * register begins with JOB_READS or JOB_WRITES. A write leads back to JOB_READS if it met a
 * conflict, or if it is not known whether it took effect. */
enum job_step {
    JOB_STORES_WHOLE, /* stores the key in one put with the option `whole` */
    JOB_READS,
    JOB_CLEARS, /* deletes the key with `context`, because it is to be replaced */
    JOB_SYNCS,  /* waits until what the read has found is synced, because that stays */
    JOB_WRITES, /* writes one value, one group of items, or the register */
};

/* What the job has found out about its key. These are bits, so several can be set at once. */
enum job_fact {
    JOB_WAS_EMPTY = 1 << 0,  /* the key had no values */
    JOB_HAS_OTHERS = 1 << 1, /* the key keeps values that the file lacks */
    JOB_HAS_ITEMS = 1 << 2,  /* the key existed, and had the line's data type */
    JOB_REPLACED = 1 << 3,   /* the key had other content, which is gone now */
    JOB_FORCED = 1 << 4,   /* the key exceeds the cluster's limits, so it is written with `force` */
    JOB_COLLIDED = 1 << 5, /* the line had several types */
    JOB_HAD_VALUE = 1 << 6, /* the register has a value in the file, perhaps an expired one */
    JOB_IN_DOUBT = 1 << 7,  /* a failed write of a register may have been applied */
};

/* A job stores one key. It puts the key's values from the last to the first. */
struct job {
    struct export_key *key;       /* NULL: the job is free */
    struct shoal_request request; /* for a register, only the method is used */
    /* The context for the first write, which covers the values to be replaced. */
    struct buffer context;
    struct buffer whole; /* the value of a put with `whole` */
    enum fate fate;
    uint16_t slot; /* the key's index into `slots` of struct import */
    uint64_t failing_us;
    unsigned written; /* counts the values that were put, or the writes of a data type */
    enum job_step step;
    unsigned facts; /* bits of enum job_fact */
};

static inline bool job_is(const struct job *job, enum job_fact fact)
{
    return job->facts & fact;
}

static inline void job_note(struct job *job, enum job_fact fact, bool holds)
{
    job->facts = holds ? job->facts | fact : job->facts & ~(unsigned)fact;
}

static inline bool import_replaces(const struct import *import)
{
    return import->mode != IMPORT_MERGE && import->mode != IMPORT_ABSENT;
}

static inline bool import_restores(const struct import *import)
{
    return import->mode != IMPORT_MERGE && import->mode != IMPORT_OVERWRITE;
}

static inline bool import_same(struct shoal_bytes a, struct shoal_bytes b)
{
    return bytes_equal(bytes_of(a.data, a.size), bytes_of(b.data, b.size));
}

/* jobs.c */
void import_prepare(const struct import *import, struct job *job, enum shoal_method method);
/* Changes the options of a prepared get so that all owners must answer. */
void import_read_all_owners(struct shoal_options *options);
/* Queues the job's request, which is sent with the next batch. */
void import_submit(struct import *import, struct job *job);
void import_end_job(struct import *import, struct job *job);
void import_print_refusal(const struct import *import, const struct job *job, const char *code,
                          const char *message);
bool import_has_expired(const struct shoal_value *value);
uint64_t import_ttl_ms(const struct shoal_value *value);

/* whole.c */
/* Returns false if the key is too large for one request. */
MUST_CHECK bool import_begin_whole(struct import *import, struct job *job);
/* Follows the job's get with a request that changes nothing, and waits for the key's sync. */
void import_await_sync(struct import *import, struct job *job);
/* Handles the reply to a put with `whole`. Returns false if it is a failure that the caller must
 * report, and that ends the job. */
MUST_CHECK bool import_take_whole(struct import *import, struct job *job,
                                  const struct shoal_reply *reply);

/* registers.c */
void import_begin_register(struct import *import, struct job *job);
MUST_CHECK int import_submit_register(const struct import *import, const struct job *job);
void import_take_register(struct import *import, struct job *job, const struct shoal_reply *reply);

/* values.c */
/* Removes the key's expired values and items. If the key has several types, only one stays. */
void import_arrange(struct job *job);
void import_begin_steps(struct import *import, struct job *job);
void import_take_result(struct import *import, struct job *job, const struct shoal_reply *reply);
/* Writes the next of the missing values or items, or ends the job if none is left. */
void import_write_next(struct import *import, struct job *job);
/* Checks the key's values, together with the `kept` values that stay in the cluster, against the
 * cluster's limits. Sets JOB_FORCED if they exceed one. If the key must be refused, it prints why
 * and returns false. */
bool import_check_limits(const struct import *import, struct job *job, unsigned kept_count,
                         const struct shoal_bytes *kept);
bool import_take_back(const struct import *import, struct job *job);

/* types.c */
/* Submits a change with the next missing items, and returns an outcome of libshoal. Sets
 * `*ret_sent` to false if no item is missing. */
MUST_CHECK int import_submit_change(const struct import *import, struct job *job, bool *ret_sent);
/* Handles the reply to a get. Returns false if the caller must still compare the line's plain
 * values with the reply. */
bool import_take_typed(const struct import *import, struct job *job,
                       const struct shoal_reply *reply);
/* Prepares a get that finds out whether a failed change was applied, instead of simply repeating
 * the change. */
void import_read_again(const struct import *import, struct job *job);
/* Whether to send the failed change again with `force`. That is done if the user has given --force,
 * or if the key was just as large in the cluster that it comes from. */
bool import_forces_change(const struct import *import, struct job *job,
                          const struct shoal_reply *reply);
/* Decides the final fate of a counter, set or map. */
void import_end_typed(struct import *import, struct job *job);

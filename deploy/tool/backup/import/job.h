/* SPDX-License-Identifier: Apache-2.0
 *
 * What the files of this folder share. */
#pragma once

#include "deploy/tool/backup/import/jobs.h"

/* What a job's request is for. A job ends after any step that leaves nothing to do.
 *
 *     JOB_STORES_WHOLE ---> JOB_READS ---> JOB_CLEARS ---> JOB_WRITES (repeated)
 *                               ^  \________________________^  |
 *                               |______________________________|
 *
 * A key goes beyond the first step only if it must be merged or is too large for one request. A
 * register begins with JOB_READS or JOB_WRITES. A write leads back to JOB_READS if it met a
 * conflict, or if it is not known whether it took effect. */
enum job_step {
    JOB_STORES_WHOLE, /* a put with `whole` */
    JOB_READS,
    JOB_CLEARS, /* deletes the key with `context`, because it is to be replaced */
    JOB_WRITES, /* one value, one group of items, or the register */
};

/* What the steps have found out. Unlike the steps, several of these hold at once. */
enum job_fact {
    JOB_WAS_EMPTY = 1 << 0,  /* the key had no values */
    JOB_HAS_OTHERS = 1 << 1, /* it keeps values that the file lacks */
    JOB_HAS_ITEMS = 1 << 2,  /* the key existed, and had the line's data type */
    JOB_REPLACED = 1 << 3,   /* it had other content, which is gone now */
    JOB_FORCED = 1 << 4,     /* it exceeds the cluster's limits */
    JOB_COLLIDED = 1 << 5,   /* the line had several types */
    JOB_HAD_VALUE = 1 << 6,  /* the register has a value in the file, perhaps an expired one */
    JOB_IN_DOUBT = 1 << 7,   /* a failed write of a register may have been applied */
};

/* One key that is under way. Its values are put from the last to the first. */
struct job {
    struct export_key *key;       /* NULL: the job is free */
    struct shoal_request request; /* for a register, only the method is used */
    struct buffer context;        /* what the first put replaces */
    struct buffer whole;          /* the value of a put with `whole` */
    enum fate fate;
    uint16_t slot; /* of its key's hash */
    uint64_t failing_us;
    unsigned written; /* counts the values that were put, or the writes of a data type */
    enum job_step step;
    unsigned facts; /* enum job_fact */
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
void import_read_all_owners(struct shoal_options *options); /* changes those of a prepared get */
void import_submit(struct import *import, struct job *job); /* it is sent with the next batch */
void import_end_job(struct import *import, struct job *job);
void import_print_refusal(const struct import *import, const struct job *job, const char *code,
                          const char *message);
bool import_has_expired(const struct shoal_value *value);
uint64_t import_ttl_ms(const struct shoal_value *value);

/* whole.c. False: the key is too large for one request. */
MUST_CHECK bool import_begin_whole(struct import *import, struct job *job);
/* False: the reply is a failure that ends the job. */
MUST_CHECK bool import_take_whole(struct import *import, struct job *job,
                                  const struct shoal_reply *reply);

/* registers.c */
void import_begin_register(struct import *import, struct job *job);
MUST_CHECK int import_submit_register(const struct import *import, const struct job *job);
void import_take_register(struct import *import, struct job *job, const struct shoal_reply *reply);

/* values.c. It leaves only the live values, and the live items of the first type. */
void import_arrange(struct job *job);
void import_begin_steps(struct import *import, struct job *job);
void import_take_result(struct import *import, struct job *job, const struct shoal_reply *reply);
/* Notes JOB_FORCED. False: the key does not fit beside the `kept` values; that was printed. */
bool import_check_limits(const struct import *import, struct job *job, unsigned kept_count,
                         const struct shoal_bytes *kept);
bool import_take_back(const struct import *import, struct job *job);

/* types.c */
/* Returns an outcome of libshoal. `*ret_sent` false: no item is missing. */
MUST_CHECK int import_submit_change(const struct import *import, struct job *job, bool *ret_sent);
/* Takes the reply to a get. False: the line's plain values are still to be compared with it. */
bool import_take_typed(const struct import *import, struct job *job,
                       const struct shoal_reply *reply);
/* A change may have been applied. Prepares the get that finds out, in place of a second attempt. */
void import_read_again(const struct import *import, struct job *job);
/* Whether to send the failed change again with `force`: the user asks for that, or the key was just
 * as large in its own cluster. */
bool import_forces_change(const struct import *import, struct job *job,
                          const struct shoal_reply *reply);
void import_end_typed(struct import *import, struct job *job); /* settles its fate */

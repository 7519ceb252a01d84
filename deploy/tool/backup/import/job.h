/* SPDX-License-Identifier: Apache-2.0
 *
 * What the files of this folder share. */
#pragma once

#include "deploy/tool/backup/import/jobs.h"

/* One key that is under way. Its values are put from the last to the first. */
struct job {
    struct export_key *key;       /* NULL: the job is free */
    struct shoal_request request; /* of a register's request, only the method */
    struct buffer context;        /* what the first put replaces */
    struct buffer whole;          /* the value of a put with `whole` */
    enum fate fate;
    uint16_t slot; /* of its key's hash */
    uint64_t failing_us;
    unsigned written;           /* values, or other writes of a data type */
    bool was_empty, has_others; /* the key had no values; it keeps some that the file lacks */
    bool forced;                /* it passes the cluster's limits */
    bool had_value;             /* a register had one in the file, which may have expired */
    bool in_doubt;              /* a failed write of a register may have been applied */
    bool clears;                /* the key is deleted first, with `context` */
    bool has_items;             /* the key was there, with the line's data type */
    bool collided;              /* the line had several types */
    bool replaced;              /* the key had other content, which is gone now */
    bool paused;                /* its request failed, and will be repeated */
};

static inline bool import_replaces(const struct import *import)
{
    return import->mode == IMPORT_OVERWRITE || import->mode == IMPORT_EXACT;
}

static inline bool import_restores(const struct import *import)
{
    return import->mode == IMPORT_ABSENT || import->mode == IMPORT_EXACT;
}

static inline bool import_same(struct shoal_bytes a, struct shoal_bytes b)
{
    return bytes_equal(bytes_of(a.data, a.size), bytes_of(b.data, b.size));
}

/* jobs.c */
void import_prepare(const struct import *import, struct job *job, enum shoal_method method);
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
/* Sets `forced`. False: the key does not fit beside the `kept` values; that was printed. */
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

/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of an import, shared by import.c and import_types.c. */
#pragma once

#include "proto/client/tool/cli/retry.h"
#include "proto/client/tool/commands/import_report.h"
#include "proto/client/tool/commands/key_set.h"
#include "proto/client/tool/formats/export_file.h"

enum { JOBS_MAX = 64 };

/* One key that is under way. Its values are put from the last to the first. */
struct job {
    struct export_key *key;       /* NULL: the job is free */
    struct shoal_request request; /* of a register's request, only the method */
    struct buffer context;        /* what the first put replaces */
    enum fate fate;
    uint64_t failing_us;
    unsigned written;           /* values, or other writes of a data type */
    bool was_empty, has_others; /* the key had no values; it keeps some that the file lacks */
    bool forced;                /* it passes the cluster's limits */
    bool in_doubt;              /* a failed write of a register may have been applied */
    bool clears;                /* the key is deleted first, with `context` */
    bool has_items;             /* the key was there, with the line's data type */
    bool collided;              /* the line had several types */
    bool paused;                /* its request failed, and will be repeated */
};

struct import {
    struct tool *tool;
    struct job jobs[JOBS_MAX];
    unsigned job_count, paused_count;
    size_t job_bytes;
    struct patience patience;
    struct key_limits limits; /* all zeroes: not asked yet */
    struct key_set stored;
    struct import_counts counts;
    bool untyped; /* a node is older than data types */
    bool stopped; /* no more keys are begun */
};

/* import.c */
void import_prepare(const struct import *import, struct job *job, enum shoal_method method);
void import_print_refusal(const struct import *import, const struct job *job, const char *code,
                          const char *message);

/* import_types.c */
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

/* SPDX-License-Identifier: Apache-2.0
 *
 * The parameter and the answer of the method `cut`, with which a backup gets all its registers as
 * they were at one moment. node/CUTS.md explains them. */
#pragma once

#include "proto/wire/choice.h"

enum { CUT_BUCKETS_MAX = 64, CUT_NAMES_MAX = 4096, CUT_NAMES_BYTES_MAX = 1 << 20 };

enum cut_step {
    CUT_ASK,    /* it only asks for `used`, `registers` and `regions` */
    CUT_BEGIN,  /* it pauses the writes, and makes the cut */
    CUT_FETCH,  /* it brings former states */
    CUT_FINISH, /* the same, up to a point; repeat it until the state is CUT_COMPLETE */
    CUT_END,
};

enum cut_state {
    CUT_COMPLETE,  /* a quorum of each partition has delivered all that CUT_FINISH asked for */
    CUT_KEPT,      /* such a quorum has the cut; for CUT_ASK, it has answered */
    CUT_UNREACHED, /* none has answered, but one may do so later */
    CUT_LOST,      /* this cut can never have one again */
    CUT_MISSED,    /* CUT_BEGIN has found the loops busy; repeat it after `rest_ms` */
};

struct cut_parameter {
    enum cut_step step;
    struct bytes cursor; /* that of the last answer; empty for CUT_ASK and CUT_BEGIN */
    struct bytes names;  /* for CUT_FINISH: registers that each owner must report */
};

struct cut_answer {
    enum cut_state state;
    struct bytes cursor;
    struct bytes formers; /* formers.h */
    bool more;            /* ask again at once */
    bool used;            /* a node knows of transactions */
    bool registers;       /* the buckets may have registers */
    uint64_t regions;     /* so many have owners */
    uint64_t layout;      /* the digest of the layout in which the pass must read */
    uint64_t enough;      /* any so many owners of a register include a quorum */
    uint64_t paused_ms, rest_ms;
};

/* A list of names has entries of the form: u32 size, a name as register_name builds it. */
void cut_names_append(struct buffer *names, struct bytes name);
/* Returns false at the end, or if the list is malformed, which sets `names->failed`. */
bool cut_names_next(struct reader *names, struct bytes *ret_name);
/* Whether a client could have sent this name's bucket and key. */
bool cut_name_is_valid(struct bytes name);

/* Packs [buckets, step, cursor, names]. No buckets stand for all that the token may read. */
void cut_request_pack(const struct bytes *buckets, unsigned bucket_count,
                      const struct cut_parameter *parameter, struct buffer *packed);
/* It appends the buckets to `choice`. */
MUST_CHECK bool cut_parameter_decode(struct bytes packed, struct buffer *choice,
                                     struct cut_parameter *ret_parameter);

void cut_answer_pack(const struct cut_answer *answer, struct buffer *packed);
/* It also checks that all former states are well-formed. */
MUST_CHECK bool cut_answer_decode(struct bytes packed, struct cut_answer *ret_answer);

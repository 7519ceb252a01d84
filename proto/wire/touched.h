/* SPDX-License-Identifier: Apache-2.0
 *
 * What nodes and the tool share of the method `touched`, with which a backup keeps transactions
 * whole (proto/tool/backup/whole/README.md). */
#pragma once

#include "proto/wire/choice.h"

enum { TOUCHED_BUCKETS_MAX = 64 };

/* The last value of the parameter. */
enum touched_hold { TOUCHED_NO_HOLD, TOUCHED_HOLD, TOUCHED_RELEASE };

enum touched_state {
    TOUCHED_QUIET,     /* a quorum of each partition has nothing to report */
    TOUCHED_BUSY,      /* such a quorum has answered */
    TOUCHED_UNREACHED, /* none has answered, but one may do so later */
    TOUCHED_LOST,      /* this cursor can never have one again */
};

struct touched_parameter {
    struct bytes cursor; /* an empty one begins a watch */
    enum touched_hold hold;
};

/* Decodes [buckets, cursor, hold], and appends the buckets to `choice`. */
MUST_CHECK bool touched_parameter_decode(struct bytes packed, struct buffer *choice,
                                         struct touched_parameter *ret_parameter);

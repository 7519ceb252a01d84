/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes a request of the method `touched`, and decodes its answer. */
#pragma once

#include "proto/tool/backup/reader.h"
#include "proto/wire/touched.h"

struct touched_answer {
    enum touched_state state;
    struct bytes cursor;
    struct bytes registers; /* as the guests of proto/model/transaction_state.h */
    bool more, used;
    uint64_t regions, hold_ms, rest_ms;
};

/* The request points into `packed`. */
struct shoal_request touched_request(const struct backup_scope *scope, struct bytes cursor,
                                     enum touched_hold hold, struct buffer *packed);
/* Returns false if the answer is malformed. Otherwise all its registers have valid names. */
MUST_CHECK bool touched_answer_decode(struct shoal_bytes result, struct touched_answer *ret_answer);

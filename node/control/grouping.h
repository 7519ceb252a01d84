/* SPDX-License-Identifier: Apache-2.0
 *
 * Declares a bucket's groups. */
#pragma once

#include "node/control/control.h"
#include "proto/wire/rpc.h"
#include "ring/epoch.h"

struct grouping {
    struct changes refused_declarations; /* refusals that no client has been told of yet */
    uint64_t declaring_until_ms;         /* until then, a client may ask for the result */
};

MUST_CHECK int control_group(struct control *control, const struct rpc_request *request,
                             struct buffer *answer, struct rpc_refusal *ret_refusal);
/* Asks the members to refuse the bucket's groups, because a loop has found a record in that
 * bucket. */
void control_refuse_declaration(struct control *control);
void control_note_declaration(struct control *control, const struct epoch *before);

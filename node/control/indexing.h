/* SPDX-License-Identifier: Apache-2.0
 *
 * Declares and drops secondary indexes. */
#pragma once

#include "node/control/control.h"
#include "proto/wire/rpc.h"
#include "ring/epoch.h"

/* Handles `declare_index` and `drop_index`. */
MUST_CHECK int control_index(struct control *control, const struct rpc_request *request,
                             struct buffer *answer, struct rpc_refusal *ret_refusal);
/* Logs the indexes that the newly agreed epoch adds or drops. */
void control_log_indexes(struct control *control, const struct epoch *before);

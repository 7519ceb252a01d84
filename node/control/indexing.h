/* SPDX-License-Identifier: Apache-2.0
 *
 * Declares and drops secondary indexes. */
#pragma once

#include "node/control/control.h"
#include "proto/wire/rpc.h"
#include "ring/epoch.h"

/* Judges a request to declare or drop an index. Adds the change to `changes`, unless it must wait.
 */
MUST_CHECK int indexing_plan(const struct control *control, const struct rpc_request *request,
                             struct changes *changes, struct rpc_refusal *ret_refusal);
/* Logs the indexes that the newly agreed epoch adds or drops. */
void indexing_log_epoch(const struct control *control, const struct epoch *before);

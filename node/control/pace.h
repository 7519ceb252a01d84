/* SPDX-License-Identifier: Apache-2.0
 *
 * Spreads the pace of background work. */
#pragma once

#include "node/cluster/member_record.h"
#include "node/control/control.h"
#include "proto/wire/rpc.h"

/* Takes over the pace from a member's record, if it is newer than this node's. */
void control_see_pace(struct control *control, const struct member_meta *meta);
MUST_CHECK int control_set_pace(struct control *control, const struct rpc_request *request,
                                struct buffer *answer, struct rpc_refusal *ret_refusal);

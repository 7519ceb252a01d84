/* SPDX-License-Identifier: Apache-2.0
 *
 * Spreads the pace of background work. After a change, the caller publishes this node's record. */
#pragma once

#include "node/cluster/member_record.h"
#include "node/control/control.h"
#include "proto/wire/rpc.h"

/* Takes over the pace from a member's record if it is newer, and returns whether it was. */
bool pace_see(struct member_pace *mine, const struct control *control,
              const struct member_pace *theirs);
MUST_CHECK int pace_set(struct member_pace *mine, const struct control *control,
                        const struct rpc_request *request, struct buffer *answer,
                        struct rpc_refusal *ret_refusal);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The pace of background work, which an operator sets for the whole cluster. It travels in the
 * member records: each node takes the latest that it sees, and shows that in its own record. So a
 * node that was away or has restarted learns it from any other. An epoch would need every member,
 * and the pace matters most while one is away. */
#include "node/control/pace.h"

#include "node/control/machine.h"
#include "proto/wire/rpc_options.h"

static void take_pace(struct member_pace *mine, const struct control *control,
                      struct member_pace pace)
{
    *mine = pace;
    effects_log(control->effects, LOG_INFO, "repair-pace pace=%s", budget_pace_name(pace.pace));
}

bool pace_see(struct member_pace *mine, const struct control *control,
              const struct member_pace *theirs)
{
    if (theirs->serial > mine->serial ||
        (theirs->serial == mine->serial && theirs->pace > mine->pace)) {
        take_pace(mine, control, *theirs);
        return true;
    }
    return false;
}

/* The serial is at least the wall time. That orders two commands even if the nodes that got them
 * have not heard of each other's command. */
int pace_set(struct member_pace *mine, const struct control *control,
             const struct rpc_request *request, struct buffer *answer,
             struct rpc_refusal *ret_refusal)
{
    struct member_pace pace = {.serial = MAX(mine->serial + 1, control->wall_ms)};
    struct reader reader = {.rest = request->value};
    struct bytes name;

    assert(request->method == RPC_PACE);
    if (!packed_bytes(&reader, &name) || !budget_pace_of(name, &pace.pace))
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST, "the pace must be gentle, normal or fast");
    take_pace(mine, control, pace);
    rpc_answer_begin(answer, request->id);
    pack_map(answer, 1);
    pack_entry_str(answer, "pace", budget_pace_name(pace.pace));
    return 0;
}

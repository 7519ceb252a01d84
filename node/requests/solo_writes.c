/* SPDX-License-Identifier: Apache-2.0
 *
 * *Solo* writes: those at a node that has no link to any member. The node acknowledges them if `w`
 * is 1. It marks them, so that it can still hand them to the owners if it is removed meanwhile
 * (proto/model/solo.h). */
#include "node/requests/writing.h"
#include "proto/model/solo.h"

/* Refuses a write that needs more nodes than this one, before it is stored. If it were stored and
 * then failed, it could replace an acknowledged value, and both could be lost. Or it could reach
 * the owners after its client has repeated and deleted it elsewhere. */
enum request_next solo_refuse(struct requests *requests, struct request *request)
{
    const unsigned needed = MAX(MAX(request->w, request->pw), MAX(request->dw, 2U));
    enum rpc_option option = request->dw > request->pw ? RPC_OPTION_DW : RPC_OPTION_PW;
    const struct rpc_details details = {
        .needed = (int)needed, .got = 1, .may_apply = false, .retry_after_ms = RETRY_LATER_MS};

    if (request->w >= MAX(request->pw, request->dw))
        option = RPC_OPTION_W;
    return request_fail(requests, request, RPC_UNAVAILABLE, &details,
                        "the write needs %u nodes, but this node reaches no other member%s", needed,
                        options_origin(request, option).text);
}

void solo_mark(struct requests *requests, struct object_change *change)
{
    struct replica *replica = requests->replica;
    CLEANUP(object_fini) struct object before = {0};

    /* A removed node recognises the records to hand back by their actor, so even a delete needs
     * one. */
    if (change->minted.e == 0 || change->retires_actor)
        change->minted = replica_actor_for(replica, change->retires_actor ? NULL : change->record);
    change->retires_actor = false;
    if (change->record && object_decode(&before, change->record->object))
        solo_note_removals(change->object, &before, buffer_bytes(&replica->solo_runs));
}

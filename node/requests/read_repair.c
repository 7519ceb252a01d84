/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/read_repair.h"

/* Replaces a fallback's damaged hint with what it has just read from the owners, even if that is
 * empty. At least half of the owners must have answered, or the new hint could lack an acknowledged
 * write. */
static void renew_hint(struct requests *requests, const struct request *request)
{
    struct message message = {.kind = MESSAGE_APPLY,
                              .target = request->reading.hint_for,
                              .bucket = request->bucket,
                              .key = request->key};
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    unsigned owners = request->preflist.list.owner_count;

    assert(request->reading.hint_for != 0);
    if (read_quorum_owners(&request->read_quorum) < owners - owners / 2)
        return;
    object_encode(&request->read_quorum.merged, &encoded);
    cluster_stamp(request->preflist.epoch, &message);
    message.object = buffer_bytes(&encoded);
    replica_serve(requests->replica, 0, &message);
}

void read_repair(struct requests *requests, struct request *request)
{
    struct message message = {.kind = MESSAGE_APPLY,
                              .flags = MESSAGE_REPAIR,
                              .bucket = request->bucket,
                              .key = request->key,
                              .timeout_ms = TIMEOUT_MS_DEFAULT};
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    unsigned targets[PREFLIST_MAX];
    unsigned count;

    assert(request->read_quorum.finished);
    /* A repair is optional, so it is left out if the object is too large to store, or if other
     * requests already hold half of the memory for requests. */
    if (!object_fits(&request->read_quorum.merged) ||
        requests->env->request_bytes - request->held >
            inflight_share(&requests->env->config, INFLIGHT_READ_REPAIRS))
        return;
    if (request->reading.hint_for)
        renew_hint(requests, request);
    if (!request->read_quorum.has_merged)
        return;
    cluster_stamp(request->preflist.epoch, &message);
    message.object = read_quorum_bytes(&request->read_quorum, &encoded);
    count = read_quorum_behind(&request->read_quorum, message.object, targets);
    for (unsigned i = 0; i < count; i++) {
        assert(targets[i] < request->preflist.list.owner_count); /* Fallbacks are never repaired. */
        requests->env->counters.repairs++;
        message.id = 0;
        if ((int)targets[i] == request->preflist.self) {
            replica_serve(requests->replica, 0, &message);
        } else {
            (void)peers_call(requests->peers, request_peer(requests, request, targets[i]),
                             (struct call_for){.kind = CALL_REPAIR}, &message, (struct after){0});
        }
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * What a coordinator checks for buckets with groups (node/GROUPS.md). */
#include "node/requests/private.h"

#include <inttypes.h>

/* During a declaration of groups even reads must wait, because another node may be one epoch
 * further, and may already have stored the key at its new position. A request that was queued
 * meanwhile may now be in the wrong loop. */
bool grouped_lacks_preflist(struct requests *requests, const struct request *request)
{
    return request->operation->preflist == cluster_preflist &&
           (declaration_closes(&request->preflist.epoch->declaration, request->bucket) ||
            other_loop_for(requests->peers, request->preflist.partition));
}

/* A put with `whole`, as in a restore, is never refused, because the group that it brings back may
 * have passed the limit before its owners noticed. */
bool grouped_fail_if_full(struct requests *requests, struct request *request, bool is_new,
                          bool is_larger)
{
    const struct large_group *group =
        large_group_of(requests->replica, request->bucket, request->key);
    const struct group_size limit = group_limit(&requests->env->config);
    bool by_keys;

    if (!group || request->options.whole || !request->operation->grows ||
        !request->operation->grows(request))
        return false;
    by_keys = is_new && group->size.keys >= limit.keys;
    if (!by_keys && !((is_new || is_larger) && group->size.bytes >= limit.bytes))
        return false;
    request_fail(requests, request, RPC_TOO_LARGE, &RPC_NOT_APPLIED,
                 "the key's group is full: it has reached its limit of %" PRIu64
                 " %s; delete some of its keys, or go on in a new group",
                 by_keys ? limit.keys : limit.bytes,
                 by_keys ? "keys (group_keys_max)" : "bytes (group_bytes_max)");
    return true;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The errors `memory_full` and `disk_full`. If tombstones are a cause, deleting more keys does not
 * help, so the message says what their purge waits for. The figures come from this node's store,
 * which usually resembles those of the owners that refused. */
#include "node/requests/private.h"

#include <inttypes.h>
#include <stdio.h>

struct phrase {
    char text[RPC_MESSAGE_SIZE_MAX];
};

static struct phrase purge_waits_for(const struct requests *requests)
{
    const struct epoch *epoch = requests->cluster->epoch;
    const int blocker = layout_find(epoch->from, requests->env->purge_blocker);
    struct phrase phrase;

    if (epoch->held_until_ms > requests->env->wall_ms)
        return (struct phrase){"purging waits for the end of `shoal hold`"};
    if (blocker >= 0) {
        (void)snprintf(phrase.text, sizeof(phrase.text),
                       "purging waits for the member %s: see `shoal status`",
                       epoch->from->members[blocker].name);
        return phrase;
    }
    if (epoch->stage != EPOCH_STABLE)
        return (struct phrase){"purging waits for a change of members: see `shoal status`"};
    /* Deleted registers wait longest, twice purge_delay (repair/purge.c). */
    (void)snprintf(phrase.text, sizeof(phrase.text),
                   "that takes up to twice purge_delay (about %u s), so try again later",
                   (2 * requests->env->config.purge_delay_ms + 999) / 1000);
    return phrase;
}

static unsigned percent(uint64_t part, uint64_t whole)
{
    return (unsigned)MIN(100. * (double)part / (double)MAX(whole, UINT64_C(1)), 100.);
}

enum request_next request_fail_for_room(struct requests *requests, struct request *request,
                                        enum rpc_error error, const struct rpc_details *details)
{
    const struct node_config *config = &requests->env->config;
    const struct store *own = requests->replica->store;
    struct store_status store = {0};

    assert(error == RPC_MEMORY_FULL || error == RPC_DISK_FULL);
    if (own)
        store_status(own, &store);
    if (error == RPC_MEMORY_FULL && own && shared_purge_frees_memory(requests->replica)) {
        const struct shared_use use = shared_use_of_node(requests->replica);

        return request_fail(requests, request, error, details,
                            "memory_max leaves no room for new keys: %u %% of the keys are deleted "
                            "or expired, and hold memory until they are purged; %s",
                            percent(use.dead_keys, use.keys), purge_waits_for(requests).text);
    }
    if (error == RPC_MEMORY_FULL) {
        return request_fail(requests, request, error, details,
                            "the nodes that may coordinate this write have no room in memory for "
                            "new keys (on this node, memory_max is %" PRIu64
                            " bytes); add nodes or memory",
                            config->memory_max * config->loops);
    }
    if (config->read_only) {
        return request_fail(requests, request, error, details,
                            "no node that may coordinate this request has room; %s is read-only, "
                            "because %s",
                            config->name, config->read_only);
    }
    if (store_purge_frees_disk(&store)) {
        return request_fail(requests, request, error, details,
                            "the disks are nearly full: %u %% of the data are deleted or expired "
                            "keys, which hold space until they are purged; %s",
                            percent(store.dead_bytes, store_own_bytes(own)),
                            purge_waits_for(requests).text);
    }
    return request_fail(
        requests, request, error, details,
        "the disks of the nodes that may coordinate this write are nearly full "
        "(less is free than disk_free_min, or than their reserve); make room (deletes "
        "still work)");
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows what the disk has written and synced. An answer that shows or acknowledges a write waits
 * for that (replica_after). node/store/writer.c emits the writes, and node/io/disk syncs them. */
#include "node/machine.h"

#include <inttypes.h>

struct after node_after(const struct node *node, bool synced)
{
    uint64_t done = synced ? node->synced : node->written;

    if (node->disk_failed)
        return (struct after){0}; /* what is not written never will be, and nobody was shown it */
    if (node->disk_stalled && !synced)
        return (struct after){0}; /* the store shows only what is written */
    return (struct after){.write = node->appended > done ? node->appended : 0, .synced = synced};
}

void replica_opened(struct node *node)
{
    struct store_status status;

    store_status(node->store, &status);
    if (status.lost_keys && !node->lost_history) {
        node->lost_history = true;
        effects_log(
            node->effects, LOG_ERROR,
            "store-damaged corrupt-bytes=%" PRIu64 " hint=\"records are unreadable whose "
            "keys are unknown: this node compares all its partitions with their other owners\"",
            status.corrupt_bytes);
        membership_persist_state(node, false);
    }
    if (status.torn_bytes && node->machine_crashed) {
        effects_log(node->effects, LOG_WARNING,
                    "writes-lost bytes=%" PRIu64 " hint=\"the machine crashed before they were "
                    "synced\"",
                    status.torn_bytes);
    }
    if (status.unreadable) {
        effects_log(node->effects, LOG_WARNING,
                    "store-damaged unreadable-keys=%" PRIu64 " hint=\"their values are damaged; "
                    "peers' copies repair them\"",
                    status.unreadable);
    }
    node->phase = NODE_JOINING;
    effects_log(node->effects, LOG_INFO,
                "store-open loop=%u keys=%" PRIu64 " kept=%" PRIu64 " bytes=%" PRIu64,
                node->config.loop, status.keys, status.kept, status.live_bytes);
    votes_check(node);
    membership_tell(node);
}

/* All loops share the disk, so the first one logs for them. */
static void log_space(struct node *node)
{
    static const char *const refused[] = {[STORE_FLOOR_CLIENT] = "puts from clients",
                                          [STORE_FLOOR_REPLICA] =
                                              "puts, hints, repair of missing keys",
                                          [STORE_FLOOR_RESERVE] = "all writes except deletes"};
    const enum store_floor floor = store_floor(node->store);

    if (node->config.loop > 0 || floor == node->logged_floor)
        return;
    node->logged_floor = floor;
    if (floor == STORE_FLOOR_NONE) {
        effects_log(node->effects, LOG_INFO, "disk-space-ok free_bytes=%" PRIu64, node->free_bytes);
    } else {
        effects_log(node->effects, LOG_WARNING,
                    "disk-space-low free_bytes=%" PRIu64 " refuses=\"%s\" hint=\"make room\"",
                    node->free_bytes, refused[floor]);
    }
}

void replica_disk_space(struct node *node, const struct event *event)
{
    node->free_bytes = event->free_bytes;
    node->total_bytes = event->total_bytes;
    if (!node->store)
        return;
    store_set_space(node->store, event->free_bytes, event->total_bytes);
    store_set_allocated(node->store, event->allocated_bytes);
    log_space(node);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Each loop gathers its numbers and tells them to the other loops, so that any loop can answer
 * `status` for the whole node. */
#include "node/machine.h"

/* The members of which this loop cannot reach a loop that it needs. */
static void mark_routed_around(const struct node *node, uint64_t *marks)
{
    for (unsigned i = 0; node->layout && i < node->layout->member_count; i++) {
        const struct member_peers *peers = &node->member_peers[i];
        bool usable = true, known = false;

        for (unsigned loop = 0; loop < LOOPS_MAX; loop++) {
            known = known || peers->at[loop];
            usable = usable && (!peers->at[loop] || peer_usable(peers->at[loop]));
        }
        if ((int)i != node->self_member && (!known || !usable))
            marks[i / 64] |= UINT64_C(1) << (i % 64);
    }
}

static void own_share(const struct node *node, struct node_share *share)
{
    struct store_status store = {0};

    if (node->store)
        store_status(node->store, &store);
    *share = (struct node_share){0};
    share->gets = node->counters.gets;
    share->puts = node->counters.puts;
    share->deletes = node->counters.deletes;
    share->forwarded = node->counters.forwarded;
    share->errors = node->counters.errors;
    share->hedges = node->counters.hedges;
    share->repairs = node->counters.repairs;
    share->handed_off = node->counters.handed_off;
    share->keys = store.keys;
    share->kept = store.kept;
    share->live_bytes = store.live_bytes;
    share->log_bytes = store.log_bytes;
    share->segments = store.segments;
    share->unreadable = store.unreadable;
    share->corrupt_bytes = store.corrupt_bytes;
    share->requests = node->request_count;
    share->inflight_bytes = node->inflight_bytes;
    share->memory_bytes = node->store ? replica_memory(node) : 0;
    mark_routed_around(node, share->routed_around);
    share->survey = node->survey.own;
    share->disk_failed = node->disk_failed;
    share->disk_full = node->store && store_floor(node->store) >= STORE_FLOOR_CLIENT;
    share->machine_crashed = node->machine_crashed;
    if (node->catching_up)
        memcpy(share->catching_up, node->catching_up_why, sizeof(share->catching_up));
}

static void add_share(struct node_share *sum, const struct node_share *share)
{
    const uint64_t *from = (const uint64_t *)(const void *)share;
    uint64_t *to = (uint64_t *)(void *)sum;

    for (size_t i = 0; i < offsetof(struct node_share, routed_around) / sizeof(*to); i++)
        to[i] += from[i];
    for (size_t i = 0; i < ARRAY_SIZE(sum->routed_around); i++)
        sum->routed_around[i] |= share->routed_around[i];
    sum->disk_failed |= share->disk_failed;
    sum->disk_full |= share->disk_full;
    sum->machine_crashed |= share->machine_crashed;
    if (!sum->catching_up[0])
        memcpy(sum->catching_up, share->catching_up, sizeof(sum->catching_up));
}

void siblings_sum(const struct node *node, struct node_share *ret_share)
{
    own_share(node, ret_share);
    for (unsigned i = 0; i < node->config.loops; i++)
        if (i != node->config.loop)
            add_share(ret_share, &node->shares[i]);
}

void siblings_tick(struct node *node)
{
    struct node_share *told = &node->shares[node->config.loop];
    struct node_share share;

    if (node->config.loops == 1)
        return;
    own_share(node, &share);
    if (memcmp(&share, told, sizeof(share)) == 0)
        return;
    *told = share;
    for (unsigned i = 0; i < node->config.loops; i++) {
        if (i != node->config.loop) {
            note_tell(node->effects, MACHINE_LOOP + i, &(struct note){.kind = NOTE_SHARE},
                      bytes_of(&share, sizeof(share)), (struct after){0});
        }
    }
}

void siblings_share(struct node *node, unsigned loop, struct bytes share)
{
    assert(loop < node->config.loops && share.size == sizeof(node->shares[loop]));
    memcpy(&node->shares[loop], share.data, share.size);
}

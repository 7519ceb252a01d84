/* SPDX-License-Identifier: Apache-2.0
 *
 * What can be seen of a node from outside without asking the network: its numbers, whether it is
 * ready, its status. */
#include "node/machine.h"

#include <stdio.h>

enum { REFUSED_SHOWN_MS = 60000 };

static void observe_store(const struct node *node, struct metrics_load *load)
{
    struct store_status store;

    if (!node->store)
        return;
    store_status(node->store, &store);
    load->keys = store.keys;
    load->live_bytes = store.live_bytes;
    load->log_bytes = store.log_bytes;
    load->segments = store.segments;
    load->unreadable_keys = store.unreadable;
    load->corrupt_bytes = store.corrupt_bytes;
    load->compactions = store.compactions;
    load->scrubs = store.scrubs;
    load->scrub_pending_bytes = store.scrub_pending_bytes;
    load->hints = store.kept;
    load->hint_bytes = store.kept_bytes;
    load->memory_bytes = replica_memory(node);
}

static void observe_load(const struct node *node, struct metrics_load *load)
{
    load->requests = node->request_count;
    load->request_bytes = node->inflight_bytes;
    load->requests_queued = node->queued_count;
    load->calls = node->calls_open;
    load->operation_bytes = node->peer_bytes;
    load->reads = node->reads.count;
    load->locked_keys = node->locks.count;
    load->unwritten = node->appended - MIN(node->written, node->appended);
    load->unsynced = node->appended - MIN(node->synced, node->appended);
    load->copies = node->survey.own.copies;
    observe_store(node, load);
}

/* The layout bounds how many there are. A name may come again while its former bearer is there. */
static bool is_shown(const struct metrics *metrics, const char *name)
{
    for (unsigned i = 0; i < metrics->peer_count; i++)
        if (strcmp(metrics->peers[i].name, name) == 0)
            return true;
    return false;
}

static void observe_peers(const struct node *node, struct metrics *metrics)
{
    for (unsigned i = 0; node->layout && i < node->layout->member_count; i++) {
        const struct layout_member *member = &node->layout->members[i];
        const struct peer *peer = peer_of(node, member->id);
        struct metrics_peer *shown = &metrics->peers[metrics->peer_count];

        (void)snprintf(shown->name, sizeof(shown->name), "%s", member->name);
        text_make_readable(shown->name, strlen(shown->name));
        if (member->removed || member->id == node->config.node_id || is_shown(metrics, shown->name))
            continue;
        shown->routed_around = !peer_usable(peer);
        shown->hints = node->store ? store_hints_count(node->store, member->id) : 0;
        if (shown->hints > 0 && node->hints.since_ms[i] > 0)
            shown->hints_age_us = (node->now_ms - node->hints.since_ms[i]) * 1000;
        if (peer) {
            int64_t offset_ms = peer_wall(peer).offset_ms;

            shown->clock_difference_us = (uint64_t)MAX(offset_ms, -offset_ms) * 1000;
            shown->mean_us = peer->latency.mean_us;
            shown->p95_us = peer->latency.p95_us;
            shown->outstanding = peer->interactive.outstanding + peer->bulk.outstanding;
            shown->outstanding_bytes =
                peer->interactive.outstanding_bytes + peer->bulk.outstanding_bytes;
        }
        metrics->peer_count++;
    }
}

void node_metrics(const struct node *node, struct metrics *ret_metrics)
{
    char why[NODE_ERROR_SIZE];

    *ret_metrics = (struct metrics){.counters = node->counters,
                                    .repair = survey_of_loop(node),
                                    .phase = node->phase,
                                    .ready = node_ready(node, why),
                                    .catching_up = node->catching_up,
                                    .disk_failed = node->disk_failed,
                                    .tokens_stale = node->tokens_error[0] != '\0',
                                    .floor = node->store ? store_floor(node->store) : 0,
                                    .layout_version = node->layout ? node->layout->version : 0,
                                    .memory_max = node->config.memory_max,
                                    .clients = node->clients.count};
    observe_load(node, &ret_metrics->load);
    observe_peers(node, ret_metrics);
}

bool observe_refused(const struct node *node)
{
    return node->refused.at_ms > 0 && node->now_ms < node->refused.at_ms + REFUSED_SHOWN_MS;
}

static bool has_fellows(const struct layout *layout, uint64_t id)
{
    for (unsigned i = 0; i < layout->member_count; i++)
        if (!layout->members[i].removed && layout->members[i].id != id)
            return true;
    return false;
}

/* A node with a layout serves whoever can do with it alone. But if it has reached nobody since it
 * started, what is wrong may be here: its key, its address, a firewall. Having lost all others is
 * no such sign. */
void observe_waiting(const struct node *node, char ret_for[static NODE_ERROR_SIZE])
{
    char address[ADDRESS_TEXT_SIZE];
    int size;

    ret_for[0] = '\0';
    if (node->phase == NODE_JOINING)
        (void)snprintf(ret_for, NODE_ERROR_SIZE, "%s", node->forming);
    if (node->phase != NODE_SERVING || node->reached ||
        !has_fellows(node->layout, node->config.node_id))
        return;
    size = snprintf(ret_for, NODE_ERROR_SIZE,
                    "another member: none was reached since this node started");
    if (!observe_refused(node))
        return;
    address_text(&node->refused.address, address);
    (void)snprintf(ret_for + size, NODE_ERROR_SIZE - (size_t)size, "; refused: %s, as %s", address,
                   node->refused.why);
}

bool node_ready(const struct node *node, char ret_why[static NODE_ERROR_SIZE])
{
    char waiting[NODE_ERROR_SIZE];
    const char *why = waiting;

    observe_waiting(node, waiting);
    if (node->phase >= NODE_STOPPING)
        why = "it is stopping";
    else if (node->disk_failed)
        why = "its disk failed: it writes nothing any more";
    else if (node->phase == NODE_OPENING)
        why = "it is still reading its store";
    else if ((node->phase == NODE_JOINING || !node->layout) && !waiting[0])
        why = "it has not joined its cluster yet";
    (void)snprintf(ret_why, NODE_ERROR_SIZE, "%s", why);
    return !*why;
}

void node_status(struct node *node, struct buffer *packed)
{
    status_pack(node, NULL, packed);
}

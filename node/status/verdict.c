/* SPDX-License-Identifier: Apache-2.0
 *
 * The entry `verdict` of `status`: the state of the cluster in one line, as this node sees it.
 * `shoal status` begins with it. The dashboard starts from it too, and may find graver problems,
 * because it also collects figures from the other members. */
#include "node/status/status.h"

enum { ROOM_LEFT_MS = 86400 * 1000 }; /* as in deploy/alerts.yml */

struct verdict {
    const char *title, *text;
};

static bool is_soon(uint64_t left_ms)
{
    return left_ms > 0 && left_ms < ROOM_LEFT_MS;
}

static bool is_in_danger(const struct node *node, const struct loop_status *sum)
{
    return sum->unreadable_keys > 0 || sum->corrupt_bytes > 0 || is_soon(sum->memory_left_ms) ||
           is_soon(sum->disk_left_ms) || node->peers.alone || node->clients.tokens_error[0] ||
           node->env.tls.refusal[0];
}

static bool has_wrong_settings(const struct node *node)
{
    const struct cluster *cluster = &node->cluster;
    const struct cluster_member *self = cluster_find(cluster, node->env.config.node_id);

    for (unsigned i = 0; self && i < cluster->member_count; i++) {
        const struct cluster_member *member = &cluster->members[i];

        if (member->has_meta && epoch_has_member(cluster->epoch, member->id) &&
            (member_differs(&self->meta, &member->meta) ||
             peer_wall(peer_of(&node->peers, member->id)).differs))
            return true;
    }
    return node->env.reload.error[0] || node->env.reload.needs_restart || node->env.tls.error[0] ||
           observe_overdue(node) || cluster->layout->zones_shared || !node->env.config.cluster_key;
}

static bool change_lacks_room(const struct epoch_progress *progress)
{
    for (unsigned i = 0; i < progress->count; i++) {
        if (progress->waiting[i].full)
            return true;
    }
    return false;
}

static struct verdict verdict_of(const struct node *node, const struct loop_status *sum,
                                 struct advice_summary advice)
{
    const char *state = observe_state(node);

    if (strcmp(state, "removed") == 0)
        return (struct verdict){"Removed", "This node is no longer a member. You may stop it."};
    if (strcmp(state, "serving") != 0)
        return (struct verdict){"Not serving", "This node takes no requests at present."};
    if (sum->copies.partitions_below_quorum > 0)
        return (struct verdict){
            "Alarm", "Some keys have no quorum of good replicas, so requests for them may fail."};
    if (advice.alarm || is_in_danger(node, sum))
        return (struct verdict){"Alarm", "A problem needs an operator now."};
    if (node->progress.needs_force || change_lacks_room(&node->progress))
        return (struct verdict){"Stuck", "A change of members cannot go on without an operator."};
    if (advice.member_away)
        return (struct verdict){"Degraded",
                                "Not all members answer. The others serve without them."};
    if (sum->copies.partitions_degraded > 0)
        return (struct verdict){"Recovering",
                                "All members answer, but some replicas are missing or behind."};
    if (advice.any || has_wrong_settings(node))
        return (struct verdict){"Needs attention", "All members answer, but there are warnings."};
    return (struct verdict){"Healthy", "All members answer, and no replica is known to be behind."};
}

void verdict_pack(const struct node *node, const struct loop_status *sum,
                  struct advice_summary advice, struct buffer *buffer)
{
    const struct verdict verdict = verdict_of(node, sum, advice);

    pack_entry_map(buffer, "verdict", 2);
    pack_entry_str(buffer, "title", verdict.title);
    pack_entry_str(buffer, "text", verdict.text);
}

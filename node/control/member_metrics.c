/* SPDX-License-Identifier: Apache-2.0
 *
 * The control's part of the node's metrics: gossip and members. */
#include "node/control/facts.h"
#include "node/control/give_up.h"
#include "node/control/machine.h"
#include "node/metrics/metrics.h"

static void count_differences(const struct control *control, const struct gossip_member *member,
                              struct metrics *metrics)
{
    const struct member_meta *meta = map_get(&control->metas, member->id);
    unsigned differs;

    if (!meta || member->state > GOSSIP_SUSPECT || control_is_stray(control, member->id))
        return;
    differs = member_differs(map_get(&control->metas, control->config.node_id), meta);
    for (unsigned i = 0; i < MEMBER_SETTINGS; i++)
        metrics->differing[i] += differs >> i & 1;
}

void control_metrics(const struct control *control, struct metrics *metrics)
{
    struct gossip_counters gossip;

    static_assert((int)METRICS_UNSEEN == (int)GOSSIP_REMOVED + 1, "one for each state");
    metrics->has_aside = control->has_aside;
    metrics->load.disk_failed += control->loop_hangs; /* such a loop cannot report it */
    give_up_metrics(control, metrics);
    if (!control->gossip)
        return;
    gossip = gossip_counters(control->gossip);
    metrics->gossip.sent = gossip.sent;
    metrics->gossip.received = gossip.received;
    metrics->gossip.malformed = gossip.malformed;
    metrics->gossip.wrong_version = gossip.wrong_version;
    metrics->gossip.wrong_cluster = gossip.wrong_cluster;
    metrics->gossip.probes = gossip.probes;
    metrics->gossip.probes_failed = gossip.probes_failed;
    metrics->gossip.refutations = gossip.refutations;
    metrics->gossip.duplicates = control->identity.duplicates;
    metrics->gossip.health = gossip.health;
    for (unsigned i = 0; i < gossip_count(control->gossip); i++) {
        struct gossip_member member;

        gossip_at(control->gossip, i, &member);
        metrics->members[member.id == control->config.node_id ? GOSSIP_ALIVE : member.state]++;
        count_differences(control, &member, metrics);
    }
    for (unsigned i = 0; control->layout && i < control->layout->member_count; i++)
        metrics->members[METRICS_UNSEEN] += control_unseen(control, i) != NULL;
}

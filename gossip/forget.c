/* SPDX-License-Identifier: Apache-2.0
 *
 * Gossip forgets strays: nodes that are dead or have left, and that the caller does not keep. Nodes
 * forget at different times, so each ignores records of unknown strays. Otherwise a slower node
 * would bring a forgotten stray back. */
#include "gossip/machine.h"

bool forget_is_stray(const struct gossip *gossip, uint64_t id, enum gossip_state state)
{
    const struct gossip_effects *effects = gossip->effects;

    return (state == GOSSIP_DEAD || state == GOSSIP_LEFT) && effects->keeps != NULL &&
           !effects->keeps(effects->context, id);
}

void forget_run(struct gossip *gossip)
{
    struct members *members = &gossip->members;

    if (members_live(members) == members->count)
        return;
    for (unsigned i = members->count; i-- > 0;) {
        struct member *member = members->by_id[i];
        uint64_t id = member->is.id;

        if (gossip->now_ms < member->is.changed_ms + GOSSIP_FORGET_MS ||
            !forget_is_stray(gossip, id, member->is.state) || probe_involves(gossip, member))
            continue;
        broadcast_remove(&gossip->broadcast, &member->rumour);
        gossip->wanted_count -= member->wanted_version != 0;
        members_drop(members, i);
        gossip->effects->forgotten(gossip->effects->context, id);
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * A node with an empty disk may be the first of a new cluster, or a member that has lost its disk.
 * Its settings are the same in both cases. So it asks its seeds, and listens for the calls of
 * members (addresses.c), before it forms a cluster.
 *
 * It cannot wait for ever, because the seeds of a new cluster may start later. If a member of the
 * old cluster turns up after all, it *claims* this node: it announces that its cluster has a member
 * of this name. A claimed node without a layout forms none in this run. One that has its first
 * layout stops serving, unless the claimant has the name of one of its members. After PROBATION_MS
 * of serving, only a seed can claim it. */
#include "node/control/founding.h"

#include "node/control/cluster_file.h"
#include "node/control/facts.h"
#include "node/control/machine.h"
#include "node/control/members.h"

#include <stdio.h>

enum {
    LISTEN_MS = 300,      /* members call an absent member's address more often than this */
    SEEDS_WAIT_MS = 7000, /* the longest wait for seeds that are silent, or have no address */
    ASK_MS = 500,
    PROBATION_MS = 60000,
};

/* --- asking the seeds ------------------------------------------------------------------------ */

static bool runs_at(const struct control *control, uint64_t id, const struct address *address)
{
    struct gossip_member member;

    return control_running(control, id) && gossip_find(control->gossip, id, &member) &&
           (address_equal(&member.address, address) || gate_answerer(control->gate, address) == id);
}

static bool has_answered(const struct control *control, const struct address *seed)
{
    for (unsigned i = 0; i < gossip_count(control->gossip); i++) {
        struct gossip_member member;

        gossip_at(control->gossip, i, &member);
        if (runs_at(control, member.id, seed))
            return true;
    }
    return false;
}

/* Whether this seed seems to be another seed's address in the other IP version. A host name may
 * have an IPv4 and an IPv6 address, although its node listens on only one of them. */
static bool is_second_address(const struct control *control, const struct address *seed)
{
    const bool ipv4 = address_is_ipv4(&control->config.node_address);

    for (unsigned i = 0; i < control->seed_count && address_is_ipv4(seed) != ipv4; i++)
        if (address_is_ipv4(&control->seeds[i]) == ipv4 && control->seeds[i].port == seed->port)
            return true;
    return false;
}

void control_ask_seeds(struct control *control)
{
    const struct gossip_effects effects = control_gossip_effects(control);

    if (!control->gossip || control->identity.has_duplicate ||
        control->standing == STANDING_GAVE_WAY || control->phase >= STOPPING ||
        (control->epoch && !control->founding.on_probation) ||
        control->now_ms < control->founding.ask_seeds_ms)
        return;
    for (unsigned i = 0; i < control->seed_count; i++) {
        if (has_answered(control, &control->seeds[i]))
            continue;
        gate_ask_seed(control->gate, &control->seeds[i], control->now_ms, &effects);
        control->founding.ask_seeds_ms = control->now_ms + ASK_MS;
    }
}

static bool lacks_a_record(const struct control *control)
{
    for (unsigned i = 0; i < gossip_count(control->gossip); i++) {
        struct gossip_member member;

        gossip_at(control->gossip, i, &member);
        if (member.state <= GOSSIP_SUSPECT && !control_running(control, member.id))
            return true;
    }
    return false;
}

const char *control_founding_objection(const struct control *control,
                                       char text[static FORMATION_WHY_SIZE])
{
    const uint64_t waited_ms = control->now_ms - control->identity.gossip_started_ms;
    char address[ADDRESS_TEXT_SIZE];

    if (control->founding.claimant[0]) {
        (void)snprintf(text, FORMATION_WHY_SIZE,
                       "the cluster of %s has a member of this name: run `shoal replace` there; to "
                       "form a new cluster, stop that one and restart this node",
                       control->founding.claimant);
        return text;
    }
    if (waited_ms >= SEEDS_WAIT_MS)
        return NULL;
    if (control->config.has_seeds && !control->seeds_resolved)
        return "an address for each `seed`, for some seconds: the cluster may exist already";
    for (unsigned i = 0; i < control->seed_count; i++) {
        const struct address *seed = &control->seeds[i];

        if (has_answered(control, seed) || is_second_address(control, seed))
            continue;
        address_text(seed, address);
        (void)snprintf(
            text, FORMATION_WHY_SIZE,
            "an answer from the seed %s, for some seconds: the cluster may exist already", address);
        return text;
    }
    if (waited_ms < LISTEN_MS || lacks_a_record(control))
        return "word from other nodes, for a moment: the cluster may exist already";
    return NULL;
}

/* --- claims ---------------------------------------------------------------------------------- */

static bool is_seed(const struct control *control, uint64_t id)
{
    for (unsigned i = 0; i < control->seed_count; i++)
        if (runs_at(control, id, &control->seeds[i]))
            return true;
    return false;
}

static bool claims(const struct control *control, uint64_t id)
{
    const struct announcement *said = agreement_heard(&control->agreement, id);
    const char *name = control_name_of(control, id);

    if (!said || !name || !(said->flags & (ANNOUNCES_YOU | ANNOUNCES_NAMESAKE)))
        return false;
    if (!control->epoch)
        return true;
    /* A forgotten machine of an earlier cluster must not stop one that is in use. Nor must a
     * cluster whose nodes merely have the same names. */
    return said->cluster != control->epoch->cluster &&
           layout_find_name(control->layout, name) < 0 &&
           (control->founding.on_probation || is_seed(control, id));
}

static void give_way(struct control *control)
{
    control_set_standing(control, STANDING_GAVE_WAY);
    (void)snprintf(control->forming, sizeof(control->forming),
                   "this node formed a new cluster, but the cluster of %s has a member of its "
                   "name: keep its data_dir if it took writes, start it with an empty one, and run "
                   "`shoal replace` there",
                   control->founding.claimant);
    effects_log(control->effects, LOG_ERROR, "formed-by-mistake reason=\"%s\"",
                effects_quote(control->forming).text);
    control_tell_state(control);
    control_publish(control);
}

void control_check_claims(struct control *control)
{
    if (!control->gossip || control->identity.has_duplicate || control->standing != STANDING_GOOD ||
        control->phase >= STOPPING || (control->layout && control->layout->version > 1))
        return;
    for (unsigned i = 0; i < gossip_count(control->gossip); i++) {
        struct gossip_member member;

        gossip_at(control->gossip, i, &member);
        if (!claims(control, member.id))
            continue;
        (void)snprintf(control->founding.claimant, sizeof(control->founding.claimant), "%s",
                       control_name_of(control, member.id));
        if (control->epoch)
            give_way(control);
        return;
    }
}

void control_end_probation(struct control *control)
{
    if (!control->founding.on_probation || control->phase != SERVING ||
        control->now_ms < control->founding.serving_since_ms + PROBATION_MS)
        return;
    control->founding.on_probation = false;
    control_persist(control);
}

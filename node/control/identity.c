/* SPDX-License-Identifier: Apache-2.0
 *
 * What a node does when two processes have one identity, because a data directory was copied. The
 * other process with this node's own identity is its *duplicate*. gossip/gate.h finds such
 * conflicts. */
#include "node/control/identity.h"

#include "node/control/cluster_file.h"
#include "node/control/facts.h"
#include "node/control/machine.h"
#include "node/control/members.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    NEWCOMER_MS = 5000, /* a node that serves and has run longer does not give way to a duplicate */
    OBJECTION_MS = 3000, /* a seed's objection counts for so long; the gate asks again sooner */
    LOG_PAUSE_MS = 10000,
};

static bool knows_nobody(const struct control *control)
{
    assert(control->gossip);
    return gossip_count(control->gossip) == 1;
}

static bool is_newcomer(const struct control *control)
{
    return control->phase != SERVING || control->now_ms <= control->started_ms + NEWCOMER_MS;
}

bool control_has_moved(const struct control *control)
{
    return control->identity.served_at.port != 0 &&
           !address_equal(&control->identity.served_at, &control->config.node_address);
}

/* Saves the node's new address once it is no newcomer. Before that it may still prove to be a copy,
 * and the sync would delay its joining. */
void control_save_new_address(struct control *control)
{
    if (!control_has_moved(control) || is_newcomer(control))
        return;
    control->identity.served_at = control->config.node_address;
    control_persist(control);
}

const char *control_identity_objection(const struct control *control)
{
    if (!knows_nobody(control))
        return NULL;
    if (control->now_ms < control->identity.objection_until_ms)
        return control->identity.objection;
    if (control_has_moved(control) && control->config.has_seeds &&
        control->now_ms < control->identity.gossip_started_ms + GATE_SEEDS_WAIT_MS)
        return "an answer from a seed: this node has a new address, so it could be a copy";
    return NULL;
}

static bool may_log(const struct control *control, uint64_t *next_ms)
{
    if (control->now_ms < *next_ms)
        return false;
    *next_ms = control->now_ms + LOG_PAUSE_MS;
    return true;
}

void control_meet_duplicate(struct control *control, const struct address *duplicate,
                            bool may_give_way)
{
    char address[ADDRESS_TEXT_SIZE];

    control->identity.duplicates++;
    address_text(duplicate, address);
    if (may_log(control, &control->identity.duplicate_log_ms)) {
        effects_log(control->effects, LOG_ERROR,
                    "identity-refused id=%016" PRIx64
                    " address=%s reason=\"another process has this node's identity: its data "
                    "directory was copied, or it was started twice\"",
                    control->config.node_id, address);
    }
    if (!may_give_way || !is_newcomer(control))
        return;
    control->identity.has_duplicate = true;
    if (control->phase == SERVING)
        control->phase = JOINING;
    (void)snprintf(control->forming, sizeof(control->forming),
                   "another process, at %s, has this node's identity: its data directory was "
                   "copied, or it was started twice; this one stays out, end one of them",
                   address);
    control_tell_state(control);
}

/* Stops using this seed for good. Otherwise a copy would take its original's place as soon as the
 * original is down. */
static void ban(struct control *control, const struct address *seed)
{
    struct gate_addresses *banned = &control->identity.banned;

    assert(banned->count <= ARRAY_SIZE(banned->at));
    if (gate_addresses_hold(banned, seed))
        return;
    if (banned->count == ARRAY_SIZE(banned->at)) /* the oldest makes room */
        memmove(banned->at, banned->at + 1, --banned->count * sizeof(banned->at[0]));
    banned->at[banned->count++] = *seed;
    control_persist(control);
}

static void explain_gate_refusal(const struct control *control, const struct gate_refusal *refusal,
                                 char ret_why[static FORMATION_WHY_SIZE])
{
    const char *name;
    char here[ADDRESS_TEXT_SIZE], there[ADDRESS_TEXT_SIZE];

    if (refusal->id == 0) {
        address_text(&refusal->stranger, there);
        (void)snprintf(
            ret_why, FORMATION_WHY_SIZE,
            "the seed %s belongs to another copy of this cluster: remove it from `seed`. To join "
            "it anyway, stop this node and remove `cluster` from its data_dir",
            there);
        return;
    }
    name = control_name_of(control, refusal->id);
    address_text(&refusal->here, here);
    address_text(&refusal->there, there);
    (void)snprintf(ret_why, FORMATION_WHY_SIZE,
                   "the identity of %.40s is in use at %.47s and at %.47s: its data directory was "
                   "copied%s",
                   name ? name : "a node", here, there,
                   refusal->certain ? "" : ", or it has just crashed and moved");
}

void control_gate_refused(void *context, const struct gate_refusal *refusal)
{
    struct control *control = context;
    bool at_home = address_equal(&control->identity.served_at, &control->config.node_address);
    bool alone = knows_nobody(control);
    char why[FORMATION_WHY_SIZE], stranger[ADDRESS_TEXT_SIZE];

    explain_gate_refusal(control, refusal, why);
    control_report_refusal(control, &refusal->stranger, bytes_of_string(why));
    if (may_log(control, &control->identity.gate_log_ms)) {
        address_text(&refusal->stranger, stranger);
        effects_log(control->effects, LOG_WARNING, "gossip-refused peer=%s reason=\"%s\"", stranger,
                    effects_quote(why).text);
    }
    /* Only this node's own seeds can stop it: a copy that calls must not stop the original. */
    if (refusal->is_seed) {
        memcpy(control->identity.objection, why, sizeof(why));
        control->identity.objection_until_ms = control->now_ms + OBJECTION_MS;
    }
    if (!refusal->certain)
        return;
    /* A node that is alone and at its old address is probably the original, whose place a copy has
     * taken for now. */
    if (refusal->is_seed && !(at_home && alone))
        ban(control, &refusal->stranger);
    if (refusal->id == control->config.node_id)
        control_meet_duplicate(control, &refusal->there, refusal->is_seed && (alone || !at_home));
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * R-vote: whether this loop's answers count as an owner's. repair/ knows that for each partition.
 * store/state only says whether all of them count, so after a restart during a recovery all are
 * compared again; that is cheap where they are equal. */
#include "node/machine.h"

#include <stdio.h>

void votes_check(struct node *node)
{
    const struct layout_member *self =
        node->self_member >= 0 ? &node->layout->members[node->self_member] : NULL;
    const char *why = "";

    if (node->lost_history)
        why = "the store lost part of its history";
    else if (self && self->store_id != node->store_id && !node->recovered)
        why = "the store is new: it was wiped, or it came after the layout";
    node->catching_up = why[0] != '\0';
    (void)snprintf(node->catching_up_why, sizeof(node->catching_up_why), "%s", why);
}

/* Hints belong to no own partition: they count when all of these do. */
bool replica_votes(const struct node *node, const struct store_key *key)
{
    return !node->catching_up ||
           (node->repair && key->space == STORE_OWN && repair_votes(node->repair, key->partition));
}

static void set_lost_history(struct node *node, bool lost)
{
    node->lost_history = lost;
    votes_check(node);
    membership_persist_state(node, false);
    membership_tell(node);
}

static void lose(struct node *node, struct repair_event event)
{
    node->recovery_syncs = false;
    repair_driver_note(node, event);
    if (!node->lost_history)
        set_lost_history(node, true);
}

void votes_lose(struct node *node, unsigned partition)
{
    lose(node, (struct repair_event){.kind = REPAIR_LOST, .partition = partition});
}

void votes_lose_all(struct node *node)
{
    lose(node, (struct repair_event){.kind = REPAIR_LOST_ALL});
}

void votes_told_older(struct node *node, struct bytes peer_name)
{
    if (node->told_older)
        return;
    node->told_older = true;
    node->counters.evidence++;
    effects_log(node->effects, LOG_ERROR,
                "store-older peer=%.*s hint=\"this peer knew a later state of the data directory; "
                "this node compares all its partitions with their other owners\"",
                (int)peer_name.size, (const char *)peer_name.data);
    votes_lose_all(node);
}

static void votes_whole(struct node *node)
{
    node->recovery_syncs = false;
    node->recovered = true;
    store_forgive(node->store);
    set_lost_history(node, false);
    effects_log(node->effects, LOG_INFO, "caught-up loop=%u", node->config.loop);
}

static void lose_key(void *context, uint64_t position)
{
    struct node *node = context;

    recent_forget(node->recent, position, node->now_ms);
    votes_lose(node, layout_partition(node->layout, position));
}

/* R-sync: what was fetched must survive a power loss before store/state says that it is there. */
void votes_tick(struct node *node)
{
    store_drop_lost(node->store, lose_key, node);
    if (!node->catching_up || !repair_all_vote(node->repair))
        return;
    if (!node->recovery_syncs)
        node->recovery_write = node->appended;
    node->recovery_syncs = true;
    if (node->synced >= node->recovery_write)
        votes_whole(node);
}

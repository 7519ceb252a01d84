/* SPDX-License-Identifier: Apache-2.0
 *
 * Hints that arrive: an owner gives their senders credit, and a fallback counts them. */
#include "node/machine.h"

#include <inttypes.h>

enum { REFUSED_LOG_MS = 10000 };

void handoff_give_credit(struct node *node, uint64_t link_id, struct bytes object,
                         struct message *reply)
{
    struct link *link = map_get(&node->links, link_id);
    struct handoff_credit credit;

    if (!link)
        return;
    credit = handoff_grant(&node->hints.receiver, &link->handoff_period, &node->budget, object.size,
                           node->now_ms);
    reply->credit = credit.hints;
    reply->pause_ms = credit.pause_ms;
}

void handoff_count_hint(struct node *node, enum message_outcome outcome)
{
    const char *why = "kept_bytes_max is reached, or this node is overloaded";

    node->counters.hints_stored += outcome == MESSAGE_DONE;
    if (outcome == MESSAGE_DISK_FULL)
        why = "the disk is nearly full";
    else if (outcome == MESSAGE_MEMORY_FULL)
        why = "memory_max is reached";
    else if (outcome != MESSAGE_OVERLOADED)
        return;
    node->counters.hints_refused++;
    if (node->now_ms < node->hints.refused_log_ms)
        return;
    node->hints.refused_log_ms = node->now_ms + REFUSED_LOG_MS;
    effects_log(node->effects, LOG_WARNING,
                "hints-refused total=%" PRIu64
                " reason=\"%s\" hint=\"owners that are down get these "
                "writes from the other owners when they return\"",
                node->counters.hints_refused, why);
}

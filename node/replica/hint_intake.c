/* SPDX-License-Identifier: Apache-2.0
 *
 * Receives hints. An owner tells the nodes that deliver hints how many more they may send. A
 * fallback limits and counts the hints that it stores. */
#include "node/replica/private.h"

#include <inttypes.h>

enum {
    REFUSED_LOG_MS = 10000,
    SPARE_PART = 16, /* hints that no quorum needs may take 1/16 of the keys' memory */
};

void hint_intake_credit(struct replica *replica, uint64_t link_id, struct bytes object,
                        struct message *reply)
{
    struct reply_link *link = reply_link_of(replica, link_id);
    struct handoff_credit credit;

    assert(reply->kind == MESSAGE_APPLIED);
    if (!link)
        return;
    credit = handoff_grant(&replica->hint_receiver, &link->handoff_period, &replica->env->budget,
                           object.size, replica->env->now_ms);
    reply->credit = credit.hints;
    reply->pause_ms = credit.pause_ms;
}

/* Limits the memory of hints. A hint takes four times the memory of a tombstone and stays until its
 * owner returns, so hints could fill the nodes while a whole zone is away. A hint that replaces an
 * older one is always accepted: it needs no more memory, and may be a delete that frees the
 * disk. */
bool hint_intake_declines(const struct replica *replica, const struct store_key *key)
{
    return shared_use_of_node(replica).hint_memory > replica->env->node_key_bytes / SPARE_PART &&
           store_size(replica->store, key) == 0;
}

void hint_intake_count(struct replica *replica, enum message_outcome outcome)
{
    const char *why = "hint_bytes_max is reached, or this node is overloaded";

    replica->env->counters.hints_stored += outcome == MESSAGE_DONE;
    if (outcome == MESSAGE_DISK_FULL)
        why = "the disk is nearly full";
    else if (outcome == MESSAGE_MEMORY_FULL)
        why = "hints have used their share of memory_max";
    else if (outcome != MESSAGE_OVERLOADED)
        return;
    replica->env->counters.hints_refused++;
    if (replica->env->now_ms < replica->hint_log_ms)
        return;
    replica->hint_log_ms = replica->env->now_ms + REFUSED_LOG_MS;
    effects_log(replica->env->effects, LOG_WARNING,
                "hints-refused total=%" PRIu64 " hint_bytes_max=%" PRIu64
                " reason=\"%s\" hint=\"owners that are down get these "
                "writes from the other owners when they return\"",
                replica->env->counters.hints_refused,
                replica->env->config.store.hint_bytes_max * replica->env->config.loops, why);
}

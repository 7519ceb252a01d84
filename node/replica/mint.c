/* SPDX-License-Identifier: Apache-2.0
 *
 * R-actor: under which actor this run may name new versions. No dot may ever name two values. */
#include "node/machine.h"

bool replica_may_mint(const struct node *node, const struct store_record *record)
{
    return record && record->mint.e != 0 && record->mint.run == node->run;
}

void replica_new_run(struct node *node)
{
    node->run = prng_next(&node->prng) ^ (node->run * UINT64_C(0x9e3779b97f4a7c15));
    node->next_e = 0;
}

/* R-actor: counts on under the record's actor if this run may, else under a new one. */
struct actor replica_actor_for(struct node *node, const struct store_record *record)
{
    if (replica_may_mint(node, record)) {
        assert(record != NULL);
        return record->mint;
    }
    if (node->next_e == UINT32_MAX)
        replica_new_run(node);
    return (struct actor){.run = node->run, .e = ++node->next_e};
}

/* R-actor: whoever shows a higher counter of an actor that only this record may count up proves
 * that the store lost history. A new run voids every right at once. */
void replica_check_evidence(struct node *node, const struct store_record *record,
                            const struct object *local, const struct clock *incoming)
{
    if (!replica_may_mint(node, record))
        return;
    if (clock_counter(incoming, record->mint) <= clock_counter(&local->clock, record->mint))
        return;
    replica_new_run(node);
    node->counters.evidence++;
    effects_log(node->effects, LOG_ERROR,
                "store-lost-history partition=%u hint=\"the data directory is older than it "
                "should be; this node compares all its partitions with their other owners\"",
                record->key.partition);
    votes_lose_all(node);
}

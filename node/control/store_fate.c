/* SPDX-License-Identifier: Apache-2.0 */
#include "node/control/store_fate.h"

#include "node/store/state_file.h"

struct store_facts store_facts_of(const struct kept_cluster *cluster, struct bytes state_file)
{
    struct store_facts facts = {.standing = cluster->standing,
                                .single_replica = cluster->single_replica};
    struct state_file state;

    if (state_file.size == 0) {
        facts.state = state_file.data ? STATE_EMPTIED : STATE_MISSING;
    } else if (state_file_decode(state_file, &state) != 0) {
        facts.state = STATE_DAMAGED;
    } else {
        const uint64_t number = MAX(state_file_epoch_number(&state), cluster->store_accepted_in);

        facts.state = state.layout.size > 0 ? STATE_SERVED : STATE_NO_LAYOUT;
        facts.outdated = number + OUTDATED_EPOCHS <= epoch_encoded_number(cluster->epoch);
    }
    return facts;
}

/* With a single replica, no other node has purged anything that this store could bring back. */
static enum store_fate fate_at_unknown_age(const struct store_facts *facts)
{
    if (facts->standing == KEPT_NOTHING)
        return STORE_REFUSE;
    if (facts->standing == KEPT_MEMBER && facts->single_replica)
        return facts->log_is_known ? STORE_CATCH_UP : STORE_REFUSE;
    return STORE_SET_ASIDE;
}

enum store_fate store_decide_fate(const struct store_facts *facts)
{
    if (facts->standing == KEPT_DAMAGED || facts->state == STATE_DAMAGED)
        return STORE_REFUSE;
    if (facts->state == STATE_MISSING)
        return facts->has_records ? STORE_REFUSE : STORE_SERVE;
    if (facts->state == STATE_EMPTIED)
        return fate_at_unknown_age(facts);
    if (facts->state == STATE_NO_LAYOUT && !facts->has_records)
        return STORE_SERVE;
    if (facts->standing == KEPT_RETURNING)
        return facts->state == STATE_SERVED ? STORE_RESCUE : STORE_SET_ASIDE;
    return facts->outdated && !facts->single_replica ? STORE_SET_ASIDE : STORE_SERVE;
}

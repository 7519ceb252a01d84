/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/registers/round.h"

void round_init(struct round *round, enum round_kind kind, const struct place *place)
{
    *round = (struct round){.kind = kind,
                            .owners = (UINT32_C(1) << place->list.owner_count) - 1,
                            .other_owners = place->other_owners,
                            .open = (UINT32_C(1) << place->writers) - 1};
}

void round_refusal(struct round *round, unsigned owner, enum message_outcome outcome)
{
    assert(round->open & (UINT32_C(1) << owner));
    round->open &= ~(UINT32_C(1) << owner);
    round->last = owner;
    round->refusals[owner] = (uint8_t)outcome;
}

void round_reply(struct round *round, unsigned owner, bool agrees, bool votes)
{
    const uint32_t bit = UINT32_C(1) << owner;

    round_refusal(round, owner, votes ? MESSAGE_DONE : MESSAGE_ABSENT);
    round->without_vote |= votes ? 0 : bit;
    round->agreed |= agrees ? bit : 0;
    round->objected |= agrees ? 0 : bit;
}

static bool is_majority(uint32_t some, uint32_t all)
{
    return 2 * __builtin_popcount(some & all) > __builtin_popcount(all);
}

/* The owners of the other layout need no vote: those that are still copying have none. */
bool round_is_quorum(const struct round *round, uint32_t owners)
{
    return is_majority(owners & ~round->without_vote, round->owners) &&
           (round->other_owners == 0 || is_majority(owners, round->other_owners));
}

enum round_result round_result(const struct round *round)
{
    if (round_is_quorum(round, round->agreed))
        return ROUND_AGREED;
    if (round_is_quorum(round, round->agreed | round->open))
        return ROUND_OPEN;
    return round_is_quorum(round, round->agreed | round->open | round->objected) ? ROUND_REJECTED
                                                                                 : ROUND_NO_QUORUM;
}

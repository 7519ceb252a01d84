/* SPDX-License-Identifier: Apache-2.0
 *
 * Who owns which of this loop's partitions, as sets of bits. A scan covers all partitions, and
 * would otherwise spend most of its time on looking each one up. */
#include "node/listing/private.h"
#include "node/listing/scan_query.h"

struct bytes ownership_of_member(struct listing *listing, const struct layout *layout,
                                 unsigned member)
{
    const struct node_config *config = &listing->env->config;
    struct ownership *known = &listing->ownership;
    const size_t size = config->partitions / 8;

    if (known->layout != layout->digest) {
        known->layout = layout->digest;
        buffer_clear(&known->members);
        partitions_init(&known->members, layout->member_count * config->partitions);
        for (unsigned p = config->loop; p < config->partitions; p += config->loops) {
            const uint16_t *row = layout->owners + (size_t)p * layout->owner_count;

            for (unsigned i = 0; i < layout->owner_count; i++)
                partitions_add(&known->members, row[i] * config->partitions + p);
        }
    }
    return bytes_of(known->members.data + member * size, size);
}

struct bytes ownership_held(struct listing *listing)
{
    const struct node_config *config = &listing->env->config;
    const struct epoch *epoch = listing->cluster->epoch;
    const unsigned self = (unsigned)listing->cluster->self_member;
    struct ownership *known = &listing->ownership;

    if (known->epoch != epoch->digest) {
        known->epoch = epoch->digest;
        buffer_clear(&known->held);
        partitions_init(&known->held, config->partitions);
        for (unsigned p = config->loop; p < config->partitions; p += config->loops)
            if (layout_owns(epoch->from, p, self) || layout_owns(epoch->to, p, self))
                partitions_add(&known->held, p);
    }
    return buffer_bytes(&known->held);
}

/* A slice also implies that all other keys in its range are absent, so only a partition that votes
 * may answer. */
enum message_outcome listing_check_vote(struct listing *listing, unsigned partition)
{
    const struct store_key key = {.space = STORE_OWN, .partition = partition};

    if (listing->env->phase != NODE_SERVING || listing->cluster->self_member < 0)
        return MESSAGE_NOT_READY;
    if (listing->replica->disk_failed)
        return MESSAGE_DISK_FAILED;
    if (!partitions_have(ownership_held(listing), partition))
        return MESSAGE_STALE;
    return replica_votes(listing->replica, &key) ? MESSAGE_DONE : MESSAGE_ABSENT;
}

bool listing_is_trusted(const struct listing *listing, unsigned partition)
{
    return replica_votes_on_registers(
        listing->replica, &(struct store_key){.space = STORE_OWN, .partition = partition});
}

bool listing_votes_in_all(struct listing *listing, struct bytes partitions)
{
    const unsigned first = partitions_next(partitions, 0);

    return first != UINT32_MAX && !listing->replica->votes.catching_up &&
           listing_check_vote(listing, first) == MESSAGE_DONE &&
           partitions_within(partitions, ownership_held(listing));
}

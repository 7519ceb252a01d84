/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replica/private.h"
#include "proto/base/partition.h"

enum {
    GIVE_UP_MS = 10000, /* all members remove their damage markers within this time */
    /* A peer that has recovered together with this loop asks for its keys within this time. */
    LATELY_MS = 10000,
    ERASED_TOGETHER = 256,
};

static const uint8_t empty_object[] = {1, 0, 0, 0, 0, 0, 0};

/* If damage has destroyed a key's name, its marker is sent in this bucket, with its position as the
 * key. */
static const uint8_t nameless_bucket[] = "\0nameless";

bool replica_is_marker(struct bytes object)
{
    return object.size == sizeof(empty_object) &&
           memcmp(object.data, empty_object, sizeof(empty_object)) == 0;
}

void replica_append_marker(const struct replica *replica, uint64_t position, struct buffer *answer)
{
    struct exchange_record marker = {.bucket = replica->damage.unreadable_bucket,
                                     .key = replica->damage.unreadable_key,
                                     .object = bytes_of(empty_object, sizeof(empty_object))};
    uint8_t key[sizeof(position)];

    if (marker.key.size == 0) {
        bytes_store64(key, position);
        marker.bucket = bytes_of(nameless_bucket, sizeof(nameless_bucket));
        marker.key = bytes_of(key, sizeof(key));
    }
    exchange_record_append(answer, &marker);
}

static bool another_member_lost_data(const struct replica *replica)
{
    const struct cluster *cluster = replica->cluster;

    for (unsigned i = 0; i < cluster->member_count; i++) {
        const struct cluster_member *member = &cluster->members[i];

        if (member->meta.flags & MEMBER_CATCHING_UP && member->id != replica->env->config.node_id &&
            epoch_has_member(cluster->epoch, member->id))
            return true;
    }
    return false;
}

/* The damaged record may be a leftover, if this store missed a purge or was copied before one. That
 * is never assumed once another member has lost data, because that member may have had the only
 * other copy of a live value. */
bool replica_damage_is_old(struct replica *replica, const struct replica_op *op)
{
    const bool restored =
        replica->env->config.state_copied || replica->trust.objected || replica->votes.told_older;

    replica->damage.met_loss |= another_member_lost_data(replica);
    return !op->has_damage_marker && !replica->damage.met_loss &&
           store_sequence(replica->store, &op->key) <
               MAX(replica->files.purged_below, restored ? replica->trust.first_sequence : 0);
}

/* The tombstone covers no value, so an intact copy on another owner survives the merge. */
struct bytes replica_answer_old_marker(const struct replica *replica, const struct store_key *key,
                                       struct bytes object, struct buffer *tombstone)
{
    const struct cluster *cluster = replica->cluster;
    CLEANUP(object_fini) struct object deleted = {0};

    if (!replica_is_marker(object) || store_key_is_register(key) ||
        !layout_owns(cluster->layout, key->partition, (unsigned)cluster->self_member) ||
        !replica_votes(replica, key) || !store_lacks(replica->store, key))
        return object;
    version_vector_add(&deleted.clock, DAMAGE_DOT);
    object_encode(&deleted, tombstone);
    return buffer_bytes(tombstone);
}

void markers_put_nameless(struct replica *replica, uint64_t position)
{
    const struct cluster *cluster = replica->cluster;
    const struct store_key key = {.partition = layout_partition(cluster->layout, position),
                                  .position = position};

    assert(cluster->self_member >= 0);
    if (epoch_owns(cluster->epoch, key.partition, (unsigned)cluster->self_member) &&
        !other_loop_for(replica->peers, key.partition) &&
        replica_put_damage_marker(replica, &key) != 0) {
        votes_note(replica,
                   (struct repair_event){.kind = REPAIR_NOT_MERGED, .partition = key.partition});
    }
}

bool replica_take_nameless_marker(struct replica *replica, const struct exchange_record *record)
{
    if (!replica_is_marker(record->object) || record->key.size != sizeof(uint64_t) ||
        !bytes_equal(record->bucket, bytes_of(nameless_bucket, sizeof(nameless_bucket))))
        return false;
    markers_put_nameless(replica, bytes_load64(record->key.data));
    return true;
}

/* A loop that finished its recovery before the asker lost data has already fetched the asker's
 * keys. */
bool replica_may_share_loss(const struct replica *replica, uint64_t asker)
{
    if (replica->votes.catching_up)
        return true;
    return map_get(&replica->damage.recovering_peers, asker) &&
           replica->env->now_ms < replica->votes.recovered_ms + LATELY_MS;
}

static bool others_lost_data(const struct replica *replica, unsigned partition)
{
    const struct layout *layout = replica->cluster->layout;
    const uint16_t *owners = &layout->owners[(size_t)partition * layout->owner_count];

    for (unsigned i = 0; i < layout->owner_count; i++) {
        const struct layout_member *owner = &layout->members[owners[i]];

        if (owners[i] != replica->cluster->self_member && !owner->removed &&
            !map_get(&replica->damage.recovering_peers, owner->id))
            return false;
    }
    return true;
}

void markers_check_partitions(struct replica *replica)
{
    const struct layout *layout = replica->cluster->layout;
    const unsigned partitions = layout->parameters.partitions;

    assert(replica->cluster->self_member >= 0);
    for (unsigned p = 0; replica->damage.lost_unknown_keys && p < partitions; p++) {
        if (layout_owns(layout, p, (unsigned)replica->cluster->self_member) &&
            others_lost_data(replica, p))
            markers_put_nameless(replica, partition_start(p, partitions));
    }
}

void replica_note_recovering_peer(struct replica *replica, uint64_t id)
{
    if (!replica->votes.catching_up || map_get(&replica->damage.recovering_peers, id))
        return;
    map_set(&replica->damage.recovering_peers, id, replica);
    markers_check_partitions(replica);
}

/* Erases damaged records. Their partitions stop voting until they are compared again, because
 * another owner may have an intact copy. */
static unsigned give_up_items(struct replica *replica, const struct merkle_item *items,
                              unsigned count)
{
    for (unsigned i = 0; i < count && replica->cluster->layout->owner_count > 1; i++)
        votes_lose_key(replica, items[i].position);
    return replica_erase(replica, items, count) == 0 ? count : 0;
}

void replica_give_up_damaged(struct replica *replica)
{
    struct merkle_item items[ERASED_TOGETHER];
    uint64_t position = 0;
    unsigned count = 0, total = 0;

    replica->damage.lost_unknown_keys = false;
    replica->damage.unmarked_until_ms = replica->env->now_ms + GIVE_UP_MS;
    do {
        count += store_next_damaged(replica->store, &position, UINT32_MAX, false, &items[count]);
        if (count == ARRAY_SIZE(items) || (position == 0 && count > 0)) {
            total += give_up_items(replica, items, count);
            count = 0;
        }
    } while (position != 0);
    if (total > 0) {
        effects_log(replica->env->effects, LOG_WARNING, "damaged-keys-given-up loop=%u keys=%u",
                    replica->env->config.loop, total);
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Passes the records that repair has fetched from another region on to their other owners in this
 * one, so that each crosses the long link once. Nothing depends on their arrival: an owner that
 * refuses or loses them fetches them itself. */
#include "node/background/private.h"

struct parcel {
    struct peer *peer;
    struct buffer question;
};

static struct parcel *parcel_for(struct buffer *parcels, struct peer *peer)
{
    const size_t count = parcels->size / sizeof(struct parcel);
    struct parcel added = {.peer = peer};

    for (size_t i = 0; i < count; i++) {
        if (((struct parcel *)parcels->data)[i].peer == peer)
            return (struct parcel *)parcels->data + i;
    }
    buffer_append_u8(&added.question, EXCHANGE_PASS_ON);
    buffer_append(parcels, &added, sizeof(added));
    return (struct parcel *)parcels->data + count;
}

void passing_on_add(const struct background *background, struct buffer *parcels,
                    const struct store_key *key, struct bytes object)
{
    const struct exchange_record record = {0, key->bucket, key->key, object};
    struct key_preflist preflist;

    if (replica_is_marker(object))
        return;
    cluster_preflist(background->cluster, background->cluster->epoch, key->bucket, key->key,
                     &preflist);
    for (unsigned i = 0; i < preflist.writers; i++) {
        struct peer *peer =
            peer_for_partition(background->peers, preflist.list.member[i], preflist.partition);

        if (peer_usable(peer) && !peer->path)
            exchange_record_append(&parcel_for(parcels, peer)->question, &record);
    }
}

void passing_on_send(struct background *background, struct buffer *parcels,
                     const struct epoch *asked_in)
{
    for (size_t i = 0; i < parcels->size / sizeof(struct parcel); i++) {
        struct parcel *parcel = (struct parcel *)parcels->data + i;
        struct message message = {.kind = MESSAGE_EXCHANGE,
                                  .payload = buffer_bytes(&parcel->question)};

        cluster_stamp(asked_in, &message);
        (void)peers_call(background->peers, parcel->peer, (struct call_for){.kind = CALL_REPAIR},
                         &message, (struct after){0});
        buffer_fini(&parcel->question);
    }
    buffer_fini(parcels);
}

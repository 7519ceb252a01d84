/* SPDX-License-Identifier: Apache-2.0
 *
 * The member table, sorted by id, and the order in which members are probed. Only strays are
 * dropped: a dead member still owns its data, and a removed one must stay removed. */
#pragma once

#include "gossip/broadcast.h"
#include "gossip/datagram.h"
#include "proto/base/round_trip.h"

struct member {
    struct gossip_member is; /* its payload points to `payload` */
    uint8_t *payload;        /* owned */
    uint8_t tail[DATAGRAM_TAIL_SIZE_MAX];
    uint8_t tail_size;
    struct suspicion suspicion;   /* valid while it is a suspect */
    struct round_trip round_trip; /* of this node's pings */
    struct broadcast_item rumour;
    uint64_t wanted_version;    /* of a newer payload that is to be fetched; 0: none */
    struct address wanted_from; /* the node that has that payload */
    uint32_t wanted_far_ms;     /* the round trip to that sender, if it is far */
    uint64_t asked_ms;          /* when that payload was last requested */
    unsigned asked_count;
    uint64_t told_ms; /* when tell_sender last sent it its own record */
};

struct members {
    struct member **by_id;
    struct member **probe_order;
    unsigned count;
    unsigned capacity;
    unsigned probe_next;
    unsigned far_count; /* in any state */
    unsigned far_next;  /* the cursor of far probes in by_id */
    unsigned in_state[GOSSIP_REMOVED + 1];
    uint32_t buckets[DATAGRAM_BUCKETS]; /* private: cached digests, valid if `digested` */
    bool digested;                      /* must be cleared when a member changes */
};

/* A far member is at another site. One that has never answered a ping counts as near. */
static inline bool member_is_far(const struct member *member)
{
    return round_trip_far_ms(&member->round_trip) > 0;
}

void members_fini(struct members *members);

struct member *members_find(const struct members *members, uint64_t id);  /* NULL: unknown */
unsigned members_lower_bound(const struct members *members, uint64_t id); /* first index >= id */

/* Adds a member that is not there yet, from a record's id, incarnation, state, address and tail.
 * NULL when the table is full. `prng` picks its position in the probe order. */
struct member *members_add(struct members *members, const struct record *record, struct prng *prng,
                           uint64_t now_ms);
void members_drop(struct members *members, unsigned index); /* frees by_id[index] */

void members_set_state(struct members *members, struct member *member, enum gossip_state state,
                       uint64_t now_ms);
void members_add_round_trip(struct members *members, struct member *member, uint64_t took_ms);
void member_set_payload(struct member *member, uint64_t version, struct bytes payload);
void member_set_tail(struct member *member, struct bytes tail);

/* Builds the member's record for sending. The result points into the member. */
void member_record(const struct member *member, bool with_payload, struct record *ret_record);

/* True when `a` tells something about a member that `b` does not. */
bool record_is_newer(const struct record *a, const struct record *b);

/* Returns the next near member to probe, or NULL. Each round visits all live ones except `self`, in
 * a new random order. */
struct member *members_next_probe(struct members *members, const struct member *self,
                                  struct prng *prng);
/* The same for far members, in order of id. Each node begins after its own id. */
struct member *members_next_far_probe(struct members *members, const struct member *self);

struct members_choice {
    unsigned states; /* the bit 1 << state for each allowed state */
    const struct member *except[2];
    enum { CHOOSE_ANYWHERE, CHOOSE_NEAR, CHOOSE_FAR } where;
};
/* Picks up to `count` different members at random, and returns how many. */
unsigned members_choose(const struct members *members, const struct members_choice *choice,
                        struct prng *prng, struct member **ret_members, unsigned count);

/* Returns the digest of each bucket: the low 32 bits of the sum of its members' hashes. A member's
 * hash chains h = SplitMix64(h ^ value), from 0, over its id, state, incarnation and payload
 * version. A suspect counts as alive, because that state is about to change. For a removed member,
 * the last two values count as 0. */
const uint32_t *members_buckets(struct members *members);
uint32_t members_digest(struct members *members); /* of the whole table */

static inline unsigned members_live(const struct members *members) /* self included */
{
    return members->in_state[GOSSIP_ALIVE] + members->in_state[GOSSIP_SUSPECT];
}

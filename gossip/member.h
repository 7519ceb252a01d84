/* SPDX-License-Identifier: Apache-2.0
 *
 * The member table, sorted by id, and the order in which members are probed. A dead member stays
 * listed if the caller keeps it, as it still owns data. A removed one always stays, so that it
 * cannot return. */
#pragma once

#include "gossip/broadcast.h"
#include "gossip/datagram.h"
#include "proto/base/round_trip.h"

struct member {
    struct gossip_member is; /* the public part; `is.payload` points to `payload` */
    uint8_t *payload;        /* owned */
    uint8_t tail[DATAGRAM_TAIL_SIZE_MAX];
    uint8_t tail_size;
    struct suspicion suspicion;   /* valid while it is a suspect */
    struct round_trip round_trip; /* of this node's pings */
    struct broadcast_item rumour;
    uint64_t wanted_version;    /* of a newer payload that is to be fetched; 0: none */
    struct address wanted_from; /* the node that has that payload */
    uint32_t wanted_far_ms;     /* the round trip to that node if at another site, or 0 */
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
    unsigned far_count; /* members at other sites, dead or alive */
    unsigned far_next;  /* the cursor for probes to other sites, counted from self in by_id */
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

/* Adds a new member from its record, at a random place in the probe order. Returns NULL if the
 * table is full. */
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

/* Whether `a` has news about the member that `b` lacks. */
bool record_is_newer(const struct record *a, const struct record *b);

/* Returns the next member at this site to probe, or NULL. Each round visits all live ones except
 * `self`, in a new random order. */
struct member *members_next_probe(struct members *members, const struct member *self,
                                  struct prng *prng);
/* The same for members at other sites, in order of id, starting after `self`. */
struct member *members_next_far_probe(struct members *members, const struct member *self);

struct members_choice {
    unsigned states; /* the bit 1 << state for each allowed state */
    const struct member *except[2];
    enum { CHOOSE_ANYWHERE, CHOOSE_NEAR, CHOOSE_FAR } where;
};
/* Picks up to `count` different members at random, and returns how many. */
unsigned members_choose(const struct members *members, const struct members_choice *choice,
                        struct prng *prng, struct member **ret_members, unsigned count);

/* Returns a digest for each bucket (range of ids): the 32-bit sum of its members' hashes. To hash a
 * member, start with h = 0, and apply h = SplitMix64(h ^ value) to its id, state, incarnation and
 * payload version. A suspect is hashed as alive, because suspicion is brief. For a removed member,
 * the last two values count as 0. */
const uint32_t *members_buckets(struct members *members);
uint32_t members_digest(struct members *members); /* of the whole table */

static inline unsigned members_live(const struct members *members) /* self included */
{
    return members->in_state[GOSSIP_ALIVE] + members->in_state[GOSSIP_SUSPECT];
}

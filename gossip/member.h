/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of members: what is believed about each, in order of id, and the order of probing.
 * Only strays are dropped: a dead member still owns its data, a removed one must stay removed. */
#pragma once

#include "gossip/broadcast.h"
#include "gossip/datagram.h"
#include "proto/base/round_trip.h"

struct member {
    struct gossip_member is; /* its payload points to `payload` */
    uint8_t *payload;        /* owned */
    uint8_t tail[DATAGRAM_TAIL_SIZE_MAX];
    uint8_t tail_size;
    struct suspicion suspicion;   /* SUSPECT */
    struct round_trip round_trip; /* of this node's pings */
    struct broadcast_item rumour;
    uint64_t wanted_version;    /* a payload newer than ours; 0: none */
    struct address wanted_from; /* who said it has it */
    uint32_t wanted_far_ms;     /* the round trip to that sender, if it is far */
    uint64_t asked_ms;          /* of the last question */
    unsigned asked_count;
    uint64_t told_ms; /* when it was last shown its own record unasked */
};

struct members {
    struct member **by_id;
    struct member **probe_order;
    unsigned count;
    unsigned capacity;
    unsigned probe_next;
    unsigned far_count; /* in any state */
    unsigned far_next;  /* counts through by_id */
    unsigned in_state[GOSSIP_REMOVED + 1];
    uint32_t buckets[DATAGRAM_BUCKETS]; /* private: the digests, while digested */
    bool digested;                      /* cleared by whoever changes a member */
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
 * NULL when the table is full. `prng` decides its place in the order of probing. */
struct member *members_add(struct members *members, const struct record *record, struct prng *prng,
                           uint64_t now_ms);
void members_drop(struct members *members, unsigned index); /* in by_id; frees it */

void members_set_state(struct members *members, struct member *member, enum gossip_state state,
                       uint64_t now_ms);
void members_add_round_trip(struct members *members, struct member *member, uint64_t took_ms);
void member_set_payload(struct member *member, uint64_t version, struct bytes payload);
void member_set_tail(struct member *member, struct bytes tail);

/* What this node would tell others of it; views borrow from the member. */
void member_record(const struct member *member, bool with_payload, struct record *ret_record);

/* True when `a` tells something about a member that `b` does not. */
bool record_is_newer(const struct record *a, const struct record *b);

/* The next one to probe: every near member that is alive or suspect but `self`, each once per
 * round, the rounds shuffled. NULL: nobody. */
struct member *members_next_probe(struct members *members, const struct member *self,
                                  struct prng *prng);
/* The same for far members, in order of id. Each node begins after its own. */
struct member *members_next_far_probe(struct members *members, const struct member *self);

/* Up to `count` different members at random whose state is in `states` (bits 1 << state), neither
 * of the two excepted. Returns how many. */
struct members_choice {
    unsigned states;
    const struct member *except[2];
    enum { CHOOSE_ANYWHERE, CHOOSE_NEAR, CHOOSE_FAR } where;
};
unsigned members_choose(const struct members *members, const struct members_choice *choice,
                        struct prng *prng, struct member **ret_members, unsigned count);

/* Digests of the members by bucket. A member's is SplitMix64 over h ^ value, h being the one before
 * and at first 0, with the values id, state (suspect counts as alive, it is about to change),
 * incarnation, payload version (both 0 if removed); a bucket's is the sum, the low 32 bits of it.
 * Kept until `digested` is cleared. */
const uint32_t *members_buckets(struct members *members);
uint32_t members_digest(struct members *members); /* of all */

static inline unsigned members_live(const struct members *members) /* self included */
{
    return members->in_state[GOSSIP_ALIVE] + members->in_state[GOSSIP_SUSPECT];
}

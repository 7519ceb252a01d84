/* SPDX-License-Identifier: Apache-2.0
 *
 * Membership and failure detection: SWIM (Das, Gupta, Motivala 2002) with Lifeguard's local
 * health (Dadgar, Phillips, Currey 2017), several pings in one probe window, digest-first
 * push-pull and reconnection attempts to the dead.
 *
 * Pure: time and datagrams come in events, datagrams and changes leave as effects. Each member
 * spreads one opaque payload, which only its owner changes; gossip does not look into it.
 * gossip/README.md has an overview. */
#pragma once

#include "proto/base/address.h"
#include "proto/base/prng.h"

enum {
    GOSSIP_SEAL_SIZE_MAX = 64, /* what a driver that seals may add to a datagram */
    GOSSIP_DATAGRAM_SIZE_MAX = 1400 - GOSSIP_SEAL_SIZE_MAX,
    GOSSIP_MESSAGE_SIZE_MAX = 1280,
    GOSSIP_PAYLOAD_SIZE_MAX = 640,
    GOSSIP_MEMBERS_MAX = 1024,
    GOSSIP_SEEDS_MAX = 32,
    GOSSIP_FORGET_MS = 60000, /* much longer than the news of a death takes to spread */
};

/* Room for times in milliseconds, if a caller has no better counter. */
#define GOSSIP_INCARNATION_MAX (UINT64_C(1) << 43)

/* REMOVED is final: what that node says afterwards is ignored, and it falls silent when told. */
enum gossip_state { GOSSIP_ALIVE = 0, GOSSIP_SUSPECT, GOSSIP_DEAD, GOSSIP_LEFT, GOSSIP_REMOVED };

struct gossip_member {
    uint64_t id;
    uint64_t incarnation;     /* raised by its owner only */
    uint64_t payload_version; /* raised by its owner only; 0: no payload seen yet */
    struct address address;
    enum gossip_state state;
    uint64_t changed_ms;  /* when the state last changed, by this node's clock */
    struct bytes payload; /* borrowed until the next step; follows within moments of `state` */
};

struct gossip_config {
    uint64_t self_id;
    uint64_t incarnation;       /* persisted by the caller, higher than any used before; >= 1 */
    struct address address;     /* where peers reach this node's datagram socket */
    uint64_t cluster;           /* digest of what must agree: others' datagrams are dropped */
    uint64_t seed;              /* of its random choices */
    uint32_t probe_interval_ms; /* 0: the default, as below */
    uint32_t probe_timeout_ms;  /* one window with all its pings; at most the interval */
    uint32_t gossip_interval_ms;
};

struct gossip_event {
    enum { GOSSIP_TICK, GOSSIP_DATAGRAM } kind; /* TICK whenever gossip_wake_ms is reached */
    uint64_t now_ms;
    struct address from; /* DATAGRAM */
    struct bytes bytes;  /* DATAGRAM: borrowed for the call */
};

/* What a step wants done, from inside the call, which they must not re-enter. `send` is where a
 * driver seals (and unseals before a DATAGRAM event). `member` is told for every change of a state
 * or a payload, and for this node itself when a refutation raised its incarnation or it learned
 * that it was removed. */
struct gossip_effects {
    void *context;
    void (*send)(void *context, const struct address *to, struct bytes datagram);
    void (*member)(void *context, const struct gossip_member *member);
    /* Whether a member stays in the table when it is dead or has left; NULL: all do. Others are
     * `forgotten` after GOSSIP_FORGET_MS. */
    bool (*keeps)(void *context, uint64_t id);
    void (*forgotten)(void *context, uint64_t id);
    /* What a member sent with gossip_send_message, which this effect may call. NULL: dropped. */
    void (*message)(void *context, uint64_t from, struct bytes message);
};

struct gossip_counters {
    uint64_t sent, received;
    uint64_t malformed, wrong_version, wrong_cluster; /* received and dropped */
    uint64_t probes, probes_failed, refutations;
    /* Times that this node's own record was seen with another address and as new as its own: so
     * another process has its identity. More than one: it lives, for it answered a refutation. */
    uint64_t duplicates;
    struct address duplicate; /* the last of them */
    unsigned
        health; /* Lifeguard's local score: 0 is well, 8 is slow; probes are that much slower */
};

struct gossip;

/* `payload.size` <= GOSSIP_PAYLOAD_SIZE_MAX. The caller frees it with gossip_free. */
struct gossip *gossip_new(const struct gossip_config *config, struct bytes payload,
                          uint64_t now_ms);
void gossip_free(struct gossip *gossip);

void gossip_step(struct gossip *gossip, const struct gossip_event *event,
                 const struct gossip_effects *effects);

/* When the next TICK is due: ask again after every call below and every step. A tick that comes
 * late tells the machine that it stood still, and it gives others that much more time. */
uint64_t gossip_wake_ms(const struct gossip *gossip);

/* Addresses to contact until someone answers, and again whenever this node is alone; now and then
 * also those that belong to no known member, which joins islands. */
void gossip_set_seeds(struct gossip *gossip, const struct address *seeds, unsigned count);
void gossip_set_payload(struct gossip *gossip, struct bytes payload); /* the same: nothing */

/* Sends the caller's own bytes to one known node, once. It must be of a version that takes them. */
void gossip_send_message(struct gossip *gossip, uint64_t to, struct bytes message,
                         const struct gossip_effects *effects);

/* Tells peers now that this node stops in good order; it is silent afterwards. */
void gossip_leave(struct gossip *gossip, const struct gossip_effects *effects);

/* Members in order of id, this node included. `index` < gossip_count. */
unsigned gossip_count(const struct gossip *gossip);
void gossip_at(const struct gossip *gossip, unsigned index, struct gossip_member *ret_member);
bool gossip_find(const struct gossip *gossip, uint64_t id, struct gossip_member *ret_member);
/* The round trip to a member at another site. 0: it is near, or has not answered a ping yet. */
uint32_t gossip_far_ms(const struct gossip *gossip, uint64_t id);
struct gossip_counters gossip_counters(const struct gossip *gossip);

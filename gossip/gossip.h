/* SPDX-License-Identifier: Apache-2.0
 *
 * Gossip, by which every node learns which other nodes exist and whether they are alive, without a
 * central registry.
 *
 * A node regularly pings one other member. If that member stays silent, also when others ping it,
 * it becomes a *suspect*, and the news spreads from node to node. A suspect that hears of this
 * *refutes* it by raising its *incarnation*, a number that only it may raise. Otherwise it is
 * declared dead. Nodes also compare their whole tables from time to time, and keep contacting the
 * dead, so that a network partition heals. README.md has the details. Gossip never decides who owns
 * data; that is the job of ring/.
 *
 * This code does no I/O: the time and the datagrams come in as events, and datagrams and changes
 * leave as effects. Each member also spreads a payload of its own, which gossip does not interpret.
 *
 * Source: section 4.8 of the Dynamo paper. The protocol is SWIM (Das, Gupta and Motivala, 2002),
 * with the local health of Lifeguard (Dadgar, Phillips and Currey, 2017), which keeps a slow node
 * from accusing healthy ones. */
#pragma once

#include "proto/base/address.h"
#include "proto/base/prng.h"

enum {
    GOSSIP_SEAL_SIZE_MAX = 64, /* The bytes that encryption may add to a datagram. */
    GOSSIP_DATAGRAM_SIZE_MAX = 1400 - GOSSIP_SEAL_SIZE_MAX,
    GOSSIP_MESSAGE_SIZE_MAX = 1280,
    GOSSIP_PAYLOAD_SIZE_MAX = 640,
    GOSSIP_MEMBERS_MAX = 1024,
    GOSSIP_SEEDS_MAX = 32,
    /* How long a dead node stays in the table, unless the callback `keeps` wants it to stay. This
     * is much longer than the news of its death takes to spread. */
    GOSSIP_FORGET_MS = 60000,
};

/* This is large enough for a caller to use the time in milliseconds as its incarnation. */
constexpr uint64_t GOSSIP_INCARNATION_MAX = UINT64_C(1) << 43;

/* Of two records with the same incarnation, the later state in this list wins. REMOVED is final:
 * the others ignore what that node says afterwards, and it falls silent when it learns of it. */
enum gossip_state { GOSSIP_ALIVE = 0, GOSSIP_SUSPECT, GOSSIP_DEAD, GOSSIP_LEFT, GOSSIP_REMOVED };

struct gossip_member {
    uint64_t id;
    uint64_t incarnation; /* Only the member itself raises this. */
    /* Only the member itself raises this. It is 0 until a payload has arrived. */
    uint64_t payload_version;
    struct address address;
    enum gossip_state state;
    uint64_t changed_ms; /* When the state last changed, by this node's clock. */
    /* Valid until the next step. A new member's payload may arrive a moment after its state. */
    struct bytes payload;
};

struct gossip_config {
    uint64_t self_id;
    /* At least 1, and higher than any that this node has used before. The caller stores it across
     * restarts. */
    uint64_t incarnation;
    struct address address; /* Where peers reach this node's datagram socket. */
    /* A digest of the settings that all nodes must share. Datagrams with another digest are
     * dropped. */
    uint64_t cluster;
    uint64_t seed;
    uint32_t probe_interval_ms; /* For these three times, 0 chooses the default. */
    /* The time for one probe with all its pings. It may not exceed the interval. */
    uint32_t probe_timeout_ms;
    uint32_t gossip_interval_ms;
};

struct gossip_event {
    /* The caller sends a TICK whenever the time of gossip_wake_ms has come. */
    enum { GOSSIP_TICK, GOSSIP_DATAGRAM } kind;
    uint64_t now_ms;
    struct address from;
    struct bytes bytes; /* The datagram, which need only live during the call. */
};

/* The callbacks of a step. Except as noted, they must not call back into gossip. The driver
 * encrypts datagrams in `send`, and decrypts those that it passes in. `member` is called whenever a
 * member's state or payload changes, and for this node when it raises its incarnation or learns of
 * its removal. */
struct gossip_effects {
    void *context;
    void (*send)(void *context, const struct address *to, struct bytes datagram);
    void (*member)(void *context, const struct gossip_member *member);
    /* `keeps` says whether a member that has died or left stays in the table; NULL keeps all. A
     * member that is not kept is dropped after GOSSIP_FORGET_MS, and reported to `forgotten`. */
    bool (*keeps)(void *context, uint64_t id);
    void (*forgotten)(void *context, uint64_t id);
    /* Receives what a member has sent with gossip_send_message, and may answer with that function.
     * If this is NULL, messages are dropped. */
    void (*message)(void *context, uint64_t from, struct bytes message);
};

struct gossip_counters {
    uint64_t sent, received;
    /* Datagrams that were received and dropped. */
    uint64_t malformed, wrong_version, wrong_cluster;
    uint64_t probes, probes_failed, refutations;
    /* Counts signs that another process uses this node's id: records with that id, another address,
     * and an incarnation at least as high. A count above 1 shows that the process is still
     * running. */
    uint64_t duplicates;
    struct address duplicate; /* The address in the last such record. */
    /* Lifeguard's measure of this node's own health, from 0 (well) to 8 (slow). The higher it is,
     * the more time a probe gets. */
    unsigned health;
};

struct gossip;

/* The payload may have up to GOSSIP_PAYLOAD_SIZE_MAX bytes. */
struct gossip *gossip_new(const struct gossip_config *config, struct bytes payload,
                          uint64_t now_ms);
void gossip_free(struct gossip *gossip);

void gossip_step(struct gossip *gossip, const struct gossip_event *event,
                 const struct gossip_effects *effects);

/* Returns when the next TICK is due. Each step and each call below may change that. If a tick comes
 * late, gossip concludes that this process was paused, and gives the other members that much more
 * time to answer. */
uint64_t gossip_wake_ms(const struct gossip *gossip);

/* Sets the addresses that this node contacts until one answers, and again whenever it is alone. It
 * also keeps trying those that belong to no known member, so that two groups of nodes find each
 * other. */
void gossip_set_seeds(struct gossip *gossip, const struct address *seeds, unsigned count);
/* Spreads a new payload for this node. It does nothing if the payload is unchanged. */
void gossip_set_payload(struct gossip *gossip, struct bytes payload);

/* Sends a message to one known node, without retries. That node's release must support messages. */
void gossip_send_message(struct gossip *gossip, uint64_t to, struct bytes message,
                         const struct gossip_effects *effects);

/* Tells the peers that this node is shutting down. Gossip sends nothing afterwards. */
void gossip_leave(struct gossip *gossip, const struct gossip_effects *effects);

/* The members are sorted by id, and include this node. `index` must be below gossip_count. */
unsigned gossip_count(const struct gossip *gossip);
void gossip_at(const struct gossip *gossip, unsigned index, struct gossip_member *ret_member);
bool gossip_find(const struct gossip *gossip, uint64_t id, struct gossip_member *ret_member);
/* Returns the round trip time to a member at another site, or 0 if the member is near or has not
 * answered a ping yet. */
uint32_t gossip_far_ms(const struct gossip *gossip, uint64_t id);
struct gossip_counters gossip_counters(const struct gossip *gossip);

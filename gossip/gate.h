/* SPDX-License-Identifier: Apache-2.0
 *
 * The gate filters gossip's datagrams, so that a cluster never merges with a copy made from its
 * disks. A copy has the same name, key and identities, so only one thing gives it away: an identity
 * is alive at two addresses.
 *
 * A known member at its known address passes. Any other process is a stranger. The gate sends it a
 * table request, and it answers with its member table, its *view*. Neither side merges anything
 * yet. The gate admits the stranger if no identity is alive in both tables at different addresses.
 * It does no I/O. gossip/README.md has the rules. */
#pragma once

#include "gossip/gossip.h"

/* How long after its start a process waits for seeds that have not answered. */
enum { GATE_SEEDS_WAIT_MS = 2000 };

struct gate_addresses {
    unsigned count;
    struct address at[GOSSIP_SEEDS_MAX];
};

bool gate_addresses_hold(const struct gate_addresses *addresses, const struct address *address);

/* Why a stranger is not admitted. */
struct gate_refusal {
    struct address stranger;
    bool is_seed;
    uint64_t id; /* the node id that is alive at two addresses; 0: the seed is banned */
    /* That identity's address in this node's table, and in the stranger's. */
    struct address here, there;
    /* True if both processes surely run. Otherwise the node may just have restarted at a new
     * address. */
    bool certain;
};

struct gate_effects {
    struct gossip_effects gossip; /* The functions below also get `gossip.context`. */
    void (*refused)(void *context, const struct gate_refusal *refusal);
    /* An admitted node sends from another address than it advertises. This is reported at most once
     * a second for each node. */
    void (*heard_elsewhere)(void *context, uint64_t id, const struct address *source);
};

struct gate;

/* Puts a gate in front of `gossip`. The caller then passes gossip's events to gate_step. Seeds in
 * `banned`, which may change, are refused. Both arguments must outlive the gate. */
struct gate *gate_new(struct gossip *gossip, const struct gate_addresses *banned);
void gate_free(struct gate *gate);

/* Requests a seed's table now, in addition to the periodic requests. */
void gate_ask_seed(struct gate *gate, const struct address *seed, uint64_t now_ms,
                   const struct gossip_effects *effects);
/* Returns the id of the node at this address, if it is admitted or is this node. Otherwise 0. */
uint64_t gate_answerer(const struct gate *gate, const struct address *address);
/* Looks for the member `id` at its last known address. A different member that answers there is not
 * admitted, because it may belong to a copy of the cluster. */
void gate_call_member(struct gate *gate, uint64_t id, const struct address *address,
                      uint64_t now_ms, const struct gossip_effects *effects);

void gate_step(struct gate *gate, const struct gossip_event *event,
               const struct gate_effects *effects);

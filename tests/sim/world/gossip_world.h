/* SPDX-License-Identifier: Apache-2.0
 *
 * A cluster of gossip machines over the simulated network, with what each believes of each other
 * kept beside the truth. */
#pragma once

#include "gossip/datagram.h"
#include "proto/crypto/datagram_cipher.h"
#include "tests/sim/world/network.h"

enum {
    WORLD_NODES_MAX = 200,
    WORLD_UDP_IP_SIZE = 28,
    /* What a datagram costs beyond its content: headers, and the seal that the driver adds. */
    WORLD_OVERHEAD = WORLD_UDP_IP_SIZE + SEAL_OVERHEAD,
    WORLD_PAYLOAD_SIZE = 300,
    WORLD_SECOND_US = 1000000,
};

/* Broken machines, made by misconfiguring them or by tampering with what they send, which the
 * checkers must catch. */
enum world_mutant {
    MUTANT_NONE,
    MUTANT_NO_PROBE,     /* no node is ever probed */
    MUTANT_SLOW_GOSSIP,  /* rumours wait seconds */
    MUTANT_NO_REFUTE,    /* refutations are stripped, and impatient probes need them */
    MUTANT_CHATTY,       /* probes far too often */
    MUTANT_NO_RECONNECT, /* digests are lost: no reconnection, no push-pull */
    MUTANT_FORGIVES,     /* a removal is passed on as a death */
    MUTANT_UNSEEDED,     /* one machine's choices come from outside the seed */
    MUTANT_COUNT
};

struct world_node {
    struct world *world;
    struct gossip *gossip; /* NULL: down */
    uint64_t id, incarnation;
    uint64_t first_incarnation; /* of this run: higher ones are refutations */
    uint64_t scheduled_us;      /* of the earliest tick in the heap */
    uint64_t frozen_until_us;
    uint8_t sees[WORLD_NODES_MAX];              /* enum gossip_state of each */
    uint64_t payload_versions[WORLD_NODES_MAX]; /* of each */
};

struct world {
    struct heap heap;
    struct network network;
    struct prng prng;
    enum world_mutant mutant;
    unsigned count;
    struct world_node *nodes;
    unsigned wrong;          /* pairs of nodes that are up, one not seeing the other alive */
    bool expect_dead;        /* do not count deaths: a split is on */
    uint64_t false_suspects; /* verdicts about nodes that are up */
    uint64_t false_deaths;
    uint64_t false_deaths_awake; /* of these, about nodes that were never frozen */
    bool *ever_frozen;
};

void world_init(struct world *world, unsigned count, uint64_t seed, enum world_mutant mutant);
void world_fini(struct world *world);

/* Loss of every datagram in all directions. */
void world_set_loss(struct world *world, uint32_t loss_per_million);

void world_start(struct world *world, unsigned node); /* with a higher incarnation each time */
void world_kill(struct world *world, unsigned node);
void world_leave(struct world *world, unsigned node); /* in good order, then it is down */
void world_remove(struct world *world, unsigned by, unsigned node); /* only `by` is told */
void world_freeze(struct world *world, unsigned node, uint64_t duration_us);
void world_change(struct world *world, unsigned node); /* its payload */

/* Runs until `done` holds, checked after each event, or until the limit; true: it holds. NULL
 * runs until the limit. */
bool world_run(struct world *world, uint64_t limit_us, bool (*done)(struct world *, unsigned node),
               unsigned node);

bool world_is_whole(struct world *world, unsigned unused); /* each sees each alive, with payload */
bool world_knows_dead(struct world *world, unsigned node); /* everywhere */
bool world_knows_left(struct world *world, unsigned node);
bool world_knows_removed(struct world *world, unsigned node);
bool world_knows_payload(struct world *world, unsigned node); /* its newest, everywhere */

uint64_t world_sent_size(const struct world *world); /* by all, sealed, headers included */

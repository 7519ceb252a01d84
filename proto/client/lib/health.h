/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out which nodes are unfit or slow, and when they have recovered. pick.h then prefers other
 * nodes (FAILOVER.md, "Choosing a node"). A handle without routing takes no part,
 * because it must reach the nodes that were named. */
#pragma once

#include "proto/client/lib/dispatch.h"

constexpr uint32_t HEALTH_MSGID = DISPATCH_OWN_MSGID | 2U << 8 | RPC_PING;

enum {
    HEALTH_LOOK_US = 20 * 1000, /* the interval of health_look */
    HEALTH_ROUND_TRIP_US_MAX = 500 * 1000,
    HEALTH_BULK_SIZE = 16 << 10,
    HEALTH_BATCH_KEY_SIZE = 10000, /* a key of a batch may keep a node as busy as so many bytes */
};

/* Returns the reason for which an answer's node calls itself unfit, or an empty view if it is fit.
 * `map` is a packed result, or the details of an error. */
struct bytes health_unfit_reason(struct bytes map);
/* Records that a node has called itself unfit. `word` is its reason. */
void health_note_unfit(struct client_turn *turn, unsigned index, struct bytes word);

/* Decides whether requests avoid unfit nodes, and whether they avoid slow ones. At most half of the
 * nodes are avoided, or the rest would be overloaded. A node that is cut off is always avoided,
 * because its answers are old. */
void health_limit_avoiding(struct client *client);

static inline bool health_avoids_unfit(const struct client *client,
                                       const struct node_health *health)
{
    return health->unfit && (health->cut_off || !client->ignores_unfit);
}

static inline bool health_avoids_slow(const struct client *client, const struct node_health *health)
{
    return health->slow && !client->ignores_slow;
}

static inline bool health_avoids(const struct client *client, const struct node_health *health)
{
    return health_avoids_unfit(client, health) || health_avoids_slow(client, health);
}

/* Records how long a node took to answer a request. A late answer only leads to a ping, because the
 * request itself may have been expensive. */
void health_note_answer(struct client_turn *turn, unsigned index, struct link *link,
                        uint64_t asked_us);
/* A node is compared only with those of its zone, so that a distant node does not count as slow.
 * These two functions maintain the shortest round trip of each zone. The first is called after an
 * answer, and the second after a new layout. */
void health_note_round_trip(struct client *client, struct endpoint *endpoint, uint64_t took_us);
void health_measure_zones(struct client *client);
/* Notes that `size` bytes of large messages were sent or received. A ping may have to wait for
 * them. */
void health_note_bulk(struct link *link, size_t size, uint64_t now_us);

/* Schedules health_look, for example because a link has been given work. */
static inline void health_look_soon(struct client_turn *turn)
{
    if (turn->client->look_us == UINT64_MAX && turn->client->routing)
        turn->client->look_us = turn->now_us + HEALTH_LOOK_US;
}

/* Runs at `look_us`. It pings a node whose answers are late, and marks the node as slow if the ping
 * is late too. */
void health_look(struct client_turn *turn);
/* Pings the avoided nodes to find out whether they have recovered. It runs when a request is
 * submitted at or after `ping_us`. */
void health_ping_avoided(struct client_turn *turn);
/* Handles the answer to a ping from health_look or health_ping_avoided. */
void health_take_ping(struct client_turn *turn, unsigned index, struct link *link,
                      const struct rpc_response *response);

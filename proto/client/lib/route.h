/* SPDX-License-Identifier: Apache-2.0
 *
 * The layout as a client sees it: which nodes own a key, and where they answer clients. Decoded
 * from the answer to `layout`. deploy/manual/reference/client-protocol.md, "Routing". */
#pragma once

#include "proto/base/hash.h"
#include "proto/client/shoal.h"
#include "proto/model/groups.h"

enum {
    ROUTE_NODES_MAX = 1024,
    ROUTE_LOOPS_MAX = 64,
    ROUTE_OWNERS_MAX = 16,
    ROUTE_PARTITIONS_MAX = 1 << 16,
};

enum route_outcome { ROUTE_E_MALFORMED = 1 };

struct route_node {
    char address[SHOAL_NODE_SIZE]; /* "host:port" for clients; "": it has not told one */
    bool near;                     /* in the zone that route_decode_for was given */
    uint64_t zone;                 /* a hash of the name of the node's zone */
    int endpoint; /* its index among the client's endpoints; route_decode sets it to -1 */
};

/* All zeroes is no route. */
struct route {
    uint64_t version, digest;
    uint8_t ring_seed[HASH_KEY_SIZE];
    unsigned partitions; /* a power of two; 0: no route */
    unsigned owner_count;
    unsigned member_count;
    unsigned node_count;
    struct route_node *nodes; /* one for each loop of each member */
    uint16_t *owners;         /* [partitions][owner_count]: indexes into nodes, best first */
    struct groups groups;
};

/* Decodes the packed answer to `layout`, and replaces `route` on success. Nodes in `zone`, which
 * may be empty, are marked as near. */
MUST_CHECK int route_decode_for(struct route *route, struct bytes result, const char *zone);

MUST_CHECK static inline int route_decode(struct route *route, struct bytes result)
{
    return route_decode_for(route, result, "");
}

void route_fini(struct route *route);

/* Returns the owners of a key, as `route->owner_count` indexes into `nodes`. The route must not be
 * empty. */
const uint16_t *route_owners(const struct route *route, struct bytes bucket, struct bytes key);
const uint16_t *route_register_owners(const struct route *route, struct bytes bucket,
                                      struct bytes key);

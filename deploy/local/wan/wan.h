/* SPDX-License-Identifier: Apache-2.0
 *
 * shoal-wan, the delaying relay: it makes the nodes of one machine behave like sites that are far
 * apart. deploy/cluster uses it. It needs no root, and binds and connects only on loopback.
 *
 * A node listens on its *back* address, whose IP address is its region's alone. It advertises its
 * *front* address, where the relay listens. Nodes send and dial from their back addresses, so the
 * relay knows the regions of both ends. Within a region it forwards at once. */
#pragma once

#include "proto/base/bytes.h"

#include <netinet/in.h>
#include <sys/queue.h>

#include <ev.h>

enum { WAN_REGIONS_MAX = 16, WAN_NAME_SIZE = 32, WAN_ROUTES_MAX = 256 };

struct route {
    unsigned region;
    struct sockaddr_in front, back;
    ev_io listener, datagrams; /* both at `front` */
};

/* One direction between two regions. */
struct line {
    uint64_t bytes;   /* delivered, without the headers of IP, TCP and UDP */
    ev_tstamp free_s; /* with a rate: when all that it has taken is sent */
};

/* A datagram, or some bytes of a stream, on its way. */
struct packet {
    STAILQ_ENTRY(packet) next;
    ev_tstamp due_s;
    const struct route *from, *to; /* of a datagram */
    size_t size, sent;             /* size 0: the end of a stream */
    uint8_t data[];
};
STAILQ_HEAD(packets, packet);

struct wan {
    struct ev_loop *loop;
    unsigned delay_ms; /* one way */
    unsigned rate;     /* bytes a second for the streams of each line; 0: no limit */
    unsigned region_count, route_count;
    char names[WAN_REGIONS_MAX][WAN_NAME_SIZE];
    bool cut[WAN_REGIONS_MAX];
    struct line lines[WAN_REGIONS_MAX][WAN_REGIONS_MAX]; /* from, to */
    struct route routes[WAN_ROUTES_MAX];
    LIST_HEAD(, stream) streams;
    struct packets datagrams;
    ev_timer datagrams_due;
};

static inline bool wan_is_cut(const struct wan *wan, unsigned from, unsigned to)
{
    return from != to && (wan->cut[from] || wan->cut[to]);
}

/* traffic.c. The loop's user data is the struct wan. */
void traffic_init(struct wan *wan);
void traffic_fini(struct wan *wan);
/* Listens at the route's front: 0 or -errno. */
MUST_CHECK int traffic_listen(struct wan *wan, struct route *route);
/* After a cut has ended: delivers what the streams have held back. */
void traffic_resume(struct wan *wan);

/* SPDX-License-Identifier: Apache-2.0
 *
 * What network.c and network_line.c share. The second one decides when bytes cross a line. */
#pragma once

#include "tests/sim/world/network.h"

enum { NETWORK_KIND_ROOM = HEAP_KIND_NETWORK + 1 }; /* the queue of line `number` has room */

enum packet_kind {
    PACKET_DATAGRAM,
    PACKET_SYN,
    PACKET_SYN_ACK,
    PACKET_DATA,
    PACKET_FIN,
    PACKET_RESET, /* in order, after the data: what a kernel sends for a process that ended */
    PACKET_BROKEN /* not sent: tells its own side */
};

/* The heap's `data`. A packet of a flow is in the heap only while it is the flow's first, and has
 * entered its line or waits to be sent again. */
struct network_packet {
    LIST_ENTRY(network_packet) in_network; /* all of the network's packets */
    struct network_packet *behind;         /* the next of its flow */
    enum packet_kind kind;
    unsigned from, to;
    network_stream stream;
    unsigned side;     /* which side of the stream sent it */
    uint64_t delay_us; /* beside that of the line */
    uint64_t due_us;
    size_t size;
    uint8_t bytes[];
};

void packet_schedule(struct network *network, struct network_packet *packet, uint64_t at_us);

/* NULL: the two endpoints are near each other. */
struct network_line *line_between(struct network *network, unsigned from, unsigned to);
/* When these bytes have crossed the line, behind its queue. The line may be NULL. */
uint64_t line_cross_us(struct network *network, struct network_line *line, size_t size);
bool line_drops_datagram(struct network *network, const struct network_line *line);
/* The flow has waiting packets. They enter its line now, or when the queue has room. */
void line_offer(struct network *network, struct network_flow *flow);
/* The flow's first packet did not arrive. If its line has a queue, all its packets must cross
 * again, from the next line_offer on. */
void line_take_back(struct network *network, struct network_flow *flow);
void line_on_room(struct network *network, const struct heap_event *event);

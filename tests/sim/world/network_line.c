/* SPDX-License-Identifier: Apache-2.0
 *
 * A line's queue is full when it takes `queue_us` to send. Then the bytes of streams wait at their
 * senders, and the streams take turns, one segment each. That is the share that TCP converges to.
 */
#include "tests/sim/world/network_line.h"

enum {
    SEGMENT_SIZE = 1448,
    FULL_LOSS_PER_MILLION = 20000, /* of datagrams, while streams fill the queue */
    DATAGRAMS_US = 100000,         /* by which datagrams may lengthen a full queue */
};

struct turn {
    network_stream stream;
    unsigned side;
};

struct network_line *line_between(struct network *network, unsigned from, unsigned to)
{
    const unsigned here = network->sites[from], there = network->sites[to];

    if (here == there || here == NETWORK_ANYWHERE || there == NETWORK_ANYWHERE)
        return NULL;
    return &network->lines[here][there];
}

uint64_t line_cross_us(struct network *network, struct network_line *line, size_t size)
{
    if (!line)
        return network->heap->now_us;
    line->carried_bytes += size;
    line->busy_until_us = MAX(line->busy_until_us, network->heap->now_us);
    if (line->bytes_per_s > 0)
        line->busy_until_us += size * UINT64_C(1000000) / line->bytes_per_s;
    return line->busy_until_us + line->delay_us;
}

bool line_drops_datagram(struct network *network, const struct network_line *line)
{
    if (!line || line->queue_us == 0)
        return false;
    if (line->busy_until_us > network->heap->now_us + line->queue_us + DATAGRAMS_US)
        return true;
    return line->turns.size > 0 && prng_chance(&network->prng, FULL_LOSS_PER_MILLION);
}

/* Lets up to so many bytes of the flow enter the line. */
static void enter(struct network *network, struct network_line *line, struct network_flow *flow,
                  size_t room)
{
    while (flow->waiting && room > 0) {
        struct network_packet *packet = flow->waiting;
        const size_t size = MIN(packet->size - flow->entered, room);
        const uint64_t crossed_us = line_cross_us(network, line, size);

        room -= size;
        flow->entered += size;
        if (flow->entered < packet->size)
            return;
        flow->last_us = packet->due_us = MAX(crossed_us + packet->delay_us, flow->last_us);
        flow->waiting = packet->behind;
        flow->entered = 0;
        if (packet == flow->first)
            packet_schedule(network, packet, packet->due_us);
    }
}

static void ask_for_turn(struct network_line *line, struct network_flow *flow)
{
    const struct turn turn = {flow->waiting->stream, flow->waiting->side};

    flow->has_turn = true;
    buffer_append(&line->turns, &turn, sizeof(turn));
}

static void fill_queue(struct network *network, struct network_line *line)
{
    while (line->turns.size > 0 && line->busy_until_us <= network->heap->now_us + line->queue_us) {
        const struct turn turn = *(const struct turn *)line->turns.data;
        struct network_flow *flow = &network->streams[turn.stream].flow[turn.side];

        buffer_consume(&line->turns, sizeof(turn));
        flow->has_turn = false;
        if (flow->backs_off)
            continue;
        enter(network, line, flow, SEGMENT_SIZE);
        if (flow->waiting)
            ask_for_turn(line, flow);
    }
    if (line->turns.size > 0) {
        const uint64_t number = (uint64_t)((const char *)line - (const char *)network->lines);

        heap_push_at(network->heap, line->busy_until_us - line->queue_us, NETWORK_KIND_ROOM, 0,
                     number / sizeof(*line));
    }
}

void line_offer(struct network *network, struct network_flow *flow)
{
    struct network_line *line = line_between(network, flow->waiting->from, flow->waiting->to);

    if (flow->backs_off || flow->has_turn)
        return;
    if (!line || line->queue_us == 0) {
        enter(network, line, flow, SIZE_MAX);
        return;
    }
    ask_for_turn(line, flow);
    if (line->turns.size == sizeof(struct turn)) /* otherwise NETWORK_KIND_ROOM will come */
        fill_queue(network, line);
}

void line_take_back(struct network *network, struct network_flow *flow)
{
    const struct network_line *line = line_between(network, flow->first->from, flow->first->to);

    if (!line || line->queue_us == 0)
        return;
    flow->waiting = flow->first;
    flow->entered = 0;
    flow->backs_off = true;
}

void line_on_room(struct network *network, const struct heap_event *event)
{
    fill_queue(network,
               &network->lines[event->number / NETWORK_SITES][event->number % NETWORK_SITES]);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/world/network.h"

#include "proto/base/memory.h"
#include "tests/sim/world/network_line.h"

enum {
    RETRANSMIT_FIRST_US = 200000, /* Linux's minimum; doubled at each try */
    RETRANSMIT_LAST_US = 2000000,
    RETRANSMIT_TRIES_MAX = 7,
};

void network_init(struct network *network, struct heap *heap, unsigned endpoints, uint64_t seed)
{
    size_t pairs = (size_t)endpoints * endpoints;

    assert(endpoints > 0);

    *network = (struct network){
        .heap = heap,
        .prng = {.state = seed},
        .endpoints = endpoints,
        .stream_timeout_us = 20000000,
        .conditions = mem_alloc(pairs * sizeof(struct network_conditions)),
        .down = mem_alloc(endpoints * sizeof(enum network_down)),
        .streams_count = 1,
        .sent_datagrams = mem_alloc(endpoints * sizeof(uint64_t)),
        .sent_bytes = mem_alloc(endpoints * sizeof(uint64_t)),
        .sites = mem_alloc(endpoints),
    };
    memset(network->sites, NETWORK_ANYWHERE, endpoints);
    network_set_all(network, &network_lan);
}

void network_fini(struct network *network)
{
    for (struct network_packet *packet = LIST_FIRST(&network->packets), *next; packet;
         packet = next) {
        next = LIST_NEXT(packet, in_network);
        mem_free(packet);
    }
    for (unsigned i = 0; i < NETWORK_SITES * NETWORK_SITES; i++)
        buffer_fini(&network->lines[i / NETWORK_SITES][i % NETWORK_SITES].turns);
    mem_free(network->conditions);
    mem_free(network->down);
    mem_free(network->streams);
    mem_free(network->sent_datagrams);
    mem_free(network->sent_bytes);
    mem_free(network->sites);
    *network = (struct network){0};
}

struct network_conditions *network_between(struct network *network, unsigned from, unsigned to)
{
    assert(from < network->endpoints && to < network->endpoints);

    return &network->conditions[(size_t)from * network->endpoints + to];
}

void network_set_all(struct network *network, const struct network_conditions *conditions)
{
    size_t pairs = (size_t)network->endpoints * network->endpoints;

    for (size_t i = 0; i < pairs; i++)
        network->conditions[i] = *conditions;
}

void network_block(struct network *network, unsigned from, unsigned to, bool blocked)
{
    network_between(network, from, to)->blocked = blocked;
}

void network_split(struct network *network, const uint8_t *group)
{
    for (unsigned from = 0; from < network->endpoints; from++) {
        for (unsigned to = 0; to < network->endpoints; to++)
            network_block(network, from, to, group[from] != group[to]);
    }
}

void network_heal(struct network *network)
{
    for (unsigned from = 0; from < network->endpoints; from++) {
        for (unsigned to = 0; to < network->endpoints; to++)
            network_block(network, from, to, false);
    }
}

bool network_is_down(const struct network *network, unsigned endpoint)
{
    assert(endpoint < network->endpoints);

    return network->down[endpoint] != 0;
}

static bool is_blocked(struct network *network, unsigned from, unsigned to)
{
    const struct network_line *line = line_between(network, from, to);

    return network_between(network, from, to)->blocked || (line && line->cut);
}

static struct network_packet *packet_new(struct network *network, enum packet_kind kind,
                                         unsigned from, unsigned to, struct bytes bytes)
{
    struct network_packet *packet = mem_resize(NULL, 1, sizeof(*packet) + bytes.size);

    *packet = (struct network_packet){.kind = kind, .from = from, .to = to, .size = bytes.size};
    if (bytes.size > 0)
        memcpy(packet->bytes, bytes.data, bytes.size);

    LIST_INSERT_HEAD(&network->packets, packet, in_network);
    return packet;
}

static void packet_free(struct network_packet *packet)
{
    if (packet == NULL)
        return;
    LIST_REMOVE(packet, in_network);
    mem_free(packet);
}

void packet_schedule(struct network *network, struct network_packet *packet, uint64_t at_us)
{
    heap_push(network->heap,
              (struct heap_event){
                  .at_us = at_us, .kind = HEAP_KIND_NETWORK, .node = packet->to, .data = packet});
}

static uint64_t draw_delay_us(struct network *network, const struct network_conditions *conditions)
{
    uint64_t span = (uint64_t)conditions->delay_max_us - conditions->delay_min_us;
    uint64_t delay_us = conditions->delay_min_us + prng_below(&network->prng, span + 1);

    assert(conditions->delay_max_us >= conditions->delay_min_us);

    if (prng_chance(&network->prng, conditions->slow_per_million))
        delay_us += prng_below(&network->prng, (uint64_t)conditions->slow_max_us + 1);
    return delay_us;
}

void network_send(struct network *network, unsigned from, unsigned to, struct bytes bytes)
{
    const struct network_conditions *conditions = network_between(network, from, to);
    struct network_line *line = line_between(network, from, to);
    unsigned copies = 1;

    assert(!network_is_down(network, from));

    network->sent_datagrams[from]++;
    network->sent_bytes[from] += bytes.size;
    if (is_blocked(network, from, to) || network_between(network, from, to)->datagrams_blocked ||
        prng_chance(&network->prng, conditions->loss_per_million) ||
        line_drops_datagram(network, line))
        return;
    if (prng_chance(&network->prng, conditions->repeat_per_million))
        copies = 2;
    for (unsigned i = 0; i < copies; i++) {
        packet_schedule(network, packet_new(network, PACKET_DATAGRAM, from, to, bytes),
                        line_cross_us(network, line, bytes.size) +
                            draw_delay_us(network, conditions));
    }
}

static uint64_t retransmit_us(unsigned tries)
{
    uint64_t wait_us = (uint64_t)RETRANSMIT_FIRST_US << MIN(tries, RETRANSMIT_TRIES_MAX);

    return MIN(wait_us, RETRANSMIT_LAST_US);
}

static struct network_stream_state *stream_of(const struct network *network, network_stream stream)
{
    assert(stream > 0 && stream < network->streams_count);

    return &network->streams[stream];
}

static unsigned side_of(const struct network_stream_state *state, unsigned endpoint)
{
    assert(state->endpoint[0] == endpoint || state->endpoint[1] == endpoint);

    return state->endpoint[0] == endpoint ? 0 : 1;
}

/* Queues something on a side's flow; each loss costs it one more retransmission. */
static void flow_send(struct network *network, network_stream stream, unsigned side,
                      enum packet_kind kind, struct bytes bytes)
{
    struct network_stream_state *state = stream_of(network, stream);
    struct network_flow *flow = &state->flow[side];
    unsigned from = state->endpoint[side];
    unsigned to = state->endpoint[1 - side];
    const struct network_conditions *conditions = network_between(network, from, to);
    struct network_packet *packet = packet_new(network, kind, from, to, bytes);

    packet->delay_us = draw_delay_us(network, conditions);
    for (unsigned tries = 0; tries < RETRANSMIT_TRIES_MAX; tries++) {
        if (!prng_chance(&network->prng, conditions->loss_per_million))
            break;
        packet->delay_us += retransmit_us(tries);
    }
    packet->stream = stream;
    packet->side = side;
    flow->unsent += bytes.size;
    if (flow->first == NULL)
        flow->first = packet;
    else
        flow->last->behind = packet;
    flow->last = packet;
    if (flow->waiting == NULL)
        flow->waiting = packet;
    line_offer(network, flow);
}

/* The first packet of a flow has arrived, or is lost for good: the next one's turn. The packet
 * itself stays, it is the caller's. */
static void flow_advance(struct network *network, struct network_flow *flow)
{
    struct network_packet *next = flow->first->behind;

    assert(flow->unsent >= flow->first->size);

    flow->unsent -= flow->first->size;
    flow->stalled_since_us = 0;
    flow->tries = 0;
    flow->first = next;
    if (next == NULL)
        flow->last = NULL;
    else if (next != flow->waiting)
        packet_schedule(network, next, MAX(next->due_us, network->heap->now_us));
}

/* Drops what a side sent and was not delivered. A packet in the heap stays there, disowned. */
static void flow_drop(struct network_flow *flow)
{
    struct network_packet *packet;

    if (flow->first == NULL)
        return;
    packet = flow->first->behind;
    flow->first->behind = NULL;
    if (flow->first == flow->waiting && !flow->backs_off)
        packet_free(flow->first);
    while (packet != NULL) {
        struct network_packet *behind = packet->behind;

        packet_free(packet);
        packet = behind;
    }
    *flow = (struct network_flow){.last_us = flow->last_us, .has_turn = flow->has_turn};
}

/* Tells one side, in a moment, that its stream broke. */
static void side_break(struct network *network, network_stream stream, unsigned side)
{
    struct network_stream_state *state = stream_of(network, stream);
    struct network_packet *packet;

    if (state->side[side] != SIDE_CONNECTING && state->side[side] != SIDE_OPEN)
        return;
    state->side[side] = SIDE_BREAKING;
    packet = packet_new(network, PACKET_BROKEN, state->endpoint[1 - side], state->endpoint[side],
                        (struct bytes){0});
    packet->stream = stream;
    packet->side = side;
    packet_schedule(network, packet, network->heap->now_us);
}

network_stream network_connect(struct network *network, unsigned from, unsigned to, uint32_t tag)
{
    network_stream stream = network->streams_count;

    assert(!network_is_down(network, from));
    assert(to < network->endpoints);

    if (network->streams_count >= network->streams_capacity) {
        network->streams_capacity = MAX(network->streams_capacity * 2, 64);
        network->streams = mem_resize(network->streams, network->streams_capacity,
                                      sizeof(struct network_stream_state));
    }
    network->streams_count++;
    network->streams[stream] = (struct network_stream_state){
        .endpoint = {from, to}, .tag = tag, .side = {SIDE_CONNECTING, SIDE_NONE}};
    flow_send(network, stream, 0, PACKET_SYN, (struct bytes){0});
    return stream;
}

void network_write(struct network *network, network_stream stream, unsigned endpoint,
                   struct bytes bytes)
{
    struct network_stream_state *state = stream_of(network, stream);
    unsigned side = side_of(state, endpoint);
    const struct network_conditions *conditions =
        network_between(network, endpoint, state->endpoint[1 - side]);
    size_t cut = 0;

    assert(state->side[side] != SIDE_NONE);

    if (state->side[side] >= SIDE_BREAKING || bytes.size == 0)
        return;
    if (prng_chance(&network->prng, conditions->cut_per_million))
        cut = prng_below(&network->prng, bytes.size);
    if (cut > 0)
        flow_send(network, stream, side, PACKET_DATA, bytes_of(bytes.data, cut));
    flow_send(network, stream, side, PACKET_DATA, bytes_of(bytes.data + cut, bytes.size - cut));
}

size_t network_unsent(const struct network *network, network_stream stream, unsigned endpoint)
{
    const struct network_stream_state *state = stream_of(network, stream);

    return state->flow[side_of(state, endpoint)].unsent;
}

bool network_is_waiting(const struct network *network, network_stream stream, unsigned endpoint)
{
    const struct network_stream_state *state = stream_of(network, stream);

    return state->flow[side_of(state, endpoint)].waiting != NULL;
}

static uint64_t one_way_us(struct network *network, unsigned from, unsigned to)
{
    const struct network_line *line = line_between(network, from, to);
    const uint64_t now_us = network->heap->now_us;

    return network_between(network, from, to)->delay_min_us +
           (line ? line->delay_us + MAX(line->busy_until_us, now_us) - now_us : 0);
}

uint64_t network_round_trip_us(struct network *network, unsigned one, unsigned other)
{
    return one_way_us(network, one, other) + one_way_us(network, other, one);
}

void network_close(struct network *network, network_stream stream, unsigned endpoint)
{
    struct network_stream_state *state = stream_of(network, stream);
    unsigned side = side_of(state, endpoint);

    if (state->side[side] < SIDE_BREAKING)
        flow_send(network, stream, side, PACKET_FIN, (struct bytes){0});
    state->side[side] = SIDE_OVER;
}

void network_break(struct network *network, network_stream stream)
{
    struct network_stream_state *state = stream_of(network, stream);

    flow_drop(&state->flow[0]);
    flow_drop(&state->flow[1]);
    side_break(network, stream, 0);
    side_break(network, stream, 1);
}

bool network_refuses(const struct network *network, unsigned endpoint)
{
    return endpoint < network->endpoints && network->down[endpoint] == NETWORK_KILLED;
}

void network_take_down(struct network *network, unsigned endpoint, enum network_down how)
{
    assert(!network_is_down(network, endpoint));
    assert(how == NETWORK_KILLED || how == NETWORK_POWERED_OFF);

    network->down[endpoint] = how;
    for (network_stream stream = 1; stream < network->streams_count; stream++) {
        struct network_stream_state *state = &network->streams[stream];

        for (unsigned side = 0; side < 2; side++) {
            if (state->endpoint[side] != endpoint)
                continue;
            if (how == NETWORK_POWERED_OFF)
                flow_drop(&state->flow[side]);
            else if (state->side[side] == SIDE_OPEN || state->side[side] == SIDE_CONNECTING)
                flow_send(network, stream, side, PACKET_RESET, (struct bytes){0});
            if (state->side[side] != SIDE_NONE)
                state->side[side] = SIDE_OVER;
        }
    }
}

void network_bring_up(struct network *network, unsigned endpoint)
{
    assert(network_is_down(network, endpoint));

    network->down[endpoint] = 0;
}

/* The path is blocked or leads to a machine without power: tried again later, or given up. */
static void packet_stall(struct network *network, struct network_packet *packet)
{
    struct network_stream_state *state = stream_of(network, packet->stream);
    struct network_flow *flow = &state->flow[packet->side];
    uint64_t now_us = network->heap->now_us;

    if (flow->stalled_since_us == 0)
        flow->stalled_since_us = MAX(now_us, 1);
    if (now_us - flow->stalled_since_us < network->stream_timeout_us) {
        packet_schedule(network, packet, now_us + retransmit_us(flow->tries));
        flow->tries++;
        line_take_back(network, flow);
        return;
    }
    flow_drop(flow);
    side_break(network, packet->stream, packet->side);
    network->delivered = packet; /* disowned: freed by the next delivery */
}

static bool packet_stalls(struct network *network, const struct network_packet *packet)
{
    if (is_blocked(network, packet->from, packet->to) ||
        network_between(network, packet->from, packet->to)->streams_blocked)
        return true;
    if (network->down[packet->to] == NETWORK_POWERED_OFF)
        return true;
    return packet->kind == PACKET_SYN && is_blocked(network, packet->to, packet->from);
}

/* A kernel's answer to something for a stream that it does not hold: ends the sender's side, if
 * the way back is open; else the sender finds out by a later packet, or by its own timeout. */
static void refuse(struct network *network, const struct network_packet *packet)
{
    if (!is_blocked(network, packet->to, packet->from))
        side_break(network, packet->stream, packet->side);
}

/* What a packet that arrives does to the stream; the event's kind. */
static enum network_event_kind stream_arrival(struct network *network,
                                              const struct network_packet *packet)
{
    struct network_stream_state *state = stream_of(network, packet->stream);
    unsigned receiver = 1 - packet->side;

    if (packet->kind == PACKET_SYN && network->down[packet->to] == 0) {
        if (state->side[packet->side] != SIDE_CONNECTING)
            return NETWORK_NOTHING;
        state->side[receiver] = SIDE_OPEN;
        flow_send(network, packet->stream, receiver, PACKET_SYN_ACK, (struct bytes){0});
        return NETWORK_ACCEPTED;
    }
    if (packet->kind == PACKET_SYN_ACK && state->side[receiver] == SIDE_CONNECTING) {
        state->side[receiver] = SIDE_OPEN;
        return NETWORK_CONNECTED;
    }
    if (state->side[receiver] != SIDE_CONNECTING && state->side[receiver] != SIDE_OPEN) {
        refuse(network, packet);
        return NETWORK_NOTHING;
    }
    if (packet->kind == PACKET_DATA)
        return NETWORK_BYTES;
    state->side[receiver] = SIDE_OVER;
    return packet->kind == PACKET_FIN ? NETWORK_CLOSED : NETWORK_BROKEN;
}

/* NOTHING when the packet was put off, or its stream's flow was dropped under it. Frees what
 * is not returned in `delivered`. */
static enum network_event_kind packet_arrival(struct network *network,
                                              struct network_packet *packet)
{
    struct network_stream_state *state;
    struct network_flow *flow;

    if (packet->kind == PACKET_DATAGRAM) {
        network->delivered = packet;
        if (network_is_down(network, packet->to))
            return NETWORK_NOTHING;
        if (is_blocked(network, packet->from, packet->to))
            return NETWORK_NOTHING;
        return NETWORK_DATAGRAM;
    }
    state = stream_of(network, packet->stream);
    if (packet->kind == PACKET_BROKEN) {
        network->delivered = packet;
        if (state->side[packet->side] != SIDE_BREAKING)
            return NETWORK_NOTHING; /* closed, or its process ended, in the meantime */
        state->side[packet->side] = SIDE_OVER;
        return NETWORK_BROKEN;
    }
    flow = &state->flow[packet->side];
    if (flow->first != packet) {
        network->delivered = packet;
        return NETWORK_NOTHING;
    }
    if (packet_stalls(network, packet)) {
        packet_stall(network, packet);
        return NETWORK_NOTHING;
    }
    if (flow->backs_off) {
        flow->backs_off = false;
        line_offer(network, flow);
        return NETWORK_NOTHING;
    }
    flow_advance(network, flow);
    network->delivered = packet;
    return stream_arrival(network, packet);
}

void network_deliver(struct network *network, const struct heap_event *event,
                     struct network_event *ret_event)
{
    struct network_packet *packet = event->data;

    assert(network_owns(event));

    packet_free(TAKE(network->delivered));
    if (event->kind == NETWORK_KIND_ROOM) {
        *ret_event = (struct network_event){.kind = NETWORK_NOTHING};
        line_on_room(network, event);
        return;
    }
    *ret_event = (struct network_event){.at = packet->to, .from = packet->from};
    if (packet->kind != PACKET_DATAGRAM) {
        ret_event->stream = packet->stream;
        ret_event->tag = stream_of(network, packet->stream)->tag;
    }
    ret_event->kind = packet_arrival(network, packet);
    if (ret_event->kind == NETWORK_NOTHING)
        return;

    assert(network->delivered == packet);
    ret_event->bytes = bytes_of(packet->bytes, packet->size);
    heap_trace_number(network->heap, (uint64_t)ret_event->kind << 32 | ret_event->from);
    heap_trace(network->heap, ret_event->bytes);
}

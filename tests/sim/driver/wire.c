/* SPDX-License-Identifier: Apache-2.0
 *
 * The driver's sockets: links between nodes, client connections, datagrams. A stream's number in
 * the network is also the node's number of the link or client. */
#include "node/base/link_watch.h"
#include "proto/base/memory.h"
#include "proto/wire/message.h"
#include "proto/wire/rpc_batch.h"
#include "tests/sim/driver/parts.h"

#include <errno.h>

enum { TAG_LINK = 1, TAG_CLIENT, DIAL_US_MAX = 1000000, FRAME_HEAD_SIZE = 4 };

struct driver_wire {
    uint32_t tag;
    unsigned endpoint[2]; /* [0] dialled */
    uint8_t host[2];      /* of the machines, when it was dialled */
    unsigned part[2];     /* of the machine that is the endpoint; of a client: unused */
    uint64_t peer;        /* of a link: whom the dialling node dialled */
    unsigned lane;        /* of that too */
    struct wire_end {
        struct buffer input;
        bool up;      /* the node knows of it */
        bool over;    /* nothing more is handed on */
        bool paused;  /* clients: the node wants no more */
        bool watched; /* links: a DRIVER_LOOK is due */
        struct link_watch watch;
        uint64_t tell; /* links: what was sent and the node is to be told of */
    } ends[2];
};

static struct driver_wire *wire_of(struct driver *driver, network_stream stream)
{
    if (stream >= driver->wire_count) {
        uint32_t count = MAX(stream + 1, driver->wire_count * 2);

        driver->wires = mem_resize(driver->wires, count, sizeof(*driver->wires));
        memset(driver->wires + driver->wire_count, 0,
               (count - driver->wire_count) * sizeof(*driver->wires));
        driver->wire_count = count;
    }
    return &driver->wires[stream];
}

static struct wire_end *end_of(struct driver_wire *wire, unsigned endpoint)
{
    return &wire->ends[wire->endpoint[0] == endpoint ? 0 : 1];
}

void driver_wires_fini(struct driver *driver)
{
    for (uint32_t i = 0; i < driver->wire_count; i++) {
        buffer_fini(&driver->wires[i].ends[0].input);
        buffer_fini(&driver->wires[i].ends[1].input);
    }
    buffer_fini(&driver->packet);
    mem_free(driver->wires);
    driver->wires = NULL;
    driver->wire_count = 0;
}

struct address driver_address(uint8_t host)
{
    return address_ipv4(0x0a000000U + host, DRIVER_PORT);
}

unsigned driver_machine_at(const struct driver *driver, const struct address *address)
{
    assert(address->port >= DRIVER_PORT && address->port < DRIVER_PORT + DRIVER_LOOPS_MAX);
    for (unsigned i = 0; i < DRIVER_MACHINES; i++) {
        struct address other = driver_address(driver->machines[i].host);

        other.port = address->port;
        if (driver->machines[i].host != 0 && address_equal(address, &other))
            return i;
    }
    return DRIVER_NOWHERE;
}

static uint8_t host_of(const struct driver *driver, unsigned endpoint)
{
    return endpoint < DRIVER_MACHINES ? driver->machines[endpoint].host : 0;
}

network_stream driver_connect(struct driver *driver, unsigned from, unsigned machine, unsigned loop)
{
    network_stream stream = network_connect(driver->network, from, machine, TAG_CLIENT);
    struct driver_wire *wire = wire_of(driver, stream);

    wire->tag = TAG_CLIENT;
    wire->endpoint[0] = from;
    wire->endpoint[1] = machine;
    wire->host[1] = host_of(driver, machine);
    wire->part[1] = MACHINE_LOOP + loop;
    return stream;
}

static void feed_link(struct driver *driver, struct driver_part *part, network_stream stream,
                      struct event event)
{
    struct driver_wire *wire = wire_of(driver, stream);
    bool dialled = wire->endpoint[0] == part->machine->index;
    unsigned other = wire->endpoint[dialled];

    event.address = address_ipv4(0x0a000100U + other, 40000);
    if (other < DRIVER_MACHINES) {
        event.address = driver_address(wire->host[dialled]);
        event.proven = event.kind == EVENT_LINK_UP ? driver->machines[other].id : 0;
    }
    if (dialled) {
        event.peer = wire->peer;
        event.lane = wire->lane;
    }
    driver_step(driver, part, &event);
}

/* The stream is over for this node, which is told so. */
static void end_wire(struct driver *driver, struct driver_part *part, network_stream stream,
                     int error)
{
    struct driver_wire *wire = wire_of(driver, stream);
    struct wire_end *end = end_of(wire, part->machine->index);
    struct event event = {.from = end->up ? stream : 0, .error = end->up ? 0 : error};

    if (end->over)
        return;
    end->over = true;
    event.kind = wire->tag == TAG_LINK ? EVENT_LINK_DOWN : EVENT_CLIENT_CLOSED;
    network_close(driver->network, stream, part->machine->index);
    feed_link(driver, part, stream, event);
}

void driver_dial_late(struct driver *driver, struct driver_part *part, uint32_t stream)
{
    if (!end_of(wire_of(driver, stream), part->machine->index)->up)
        end_wire(driver, part, stream, 0);
}

static void open_link(struct driver *driver, struct driver_part *part, const struct effect *effect)
{
    struct driver_wire *wire;
    network_stream stream;
    uint32_t *kept;
    unsigned to = driver_machine_at(driver, &effect->address);

    if (to == part->machine->index) /* it has the peer's old address; a stream needs two ends */
        to = DRIVER_NOWHERE;
    stream = network_connect(driver->network, part->machine->index, to, TAG_LINK);
    wire = wire_of(driver, stream);
    wire->tag = TAG_LINK;
    wire->endpoint[0] = part->machine->index;
    wire->endpoint[1] = to;
    wire->part[0] = part->number;
    wire->part[1] = MACHINE_LOOP + effect->address.port - DRIVER_PORT;
    wire->host[0] = part->machine->host;
    wire->host[1] = host_of(driver, to);
    wire->peer = effect->to;
    wire->lane = effect->lane;
    kept = mem_copy(&stream, sizeof(stream));
    driver_push(driver, part, DRIVER_DIAL, driver->heap->now_us + DIAL_US_MAX, kept);
}

void driver_break_links(struct driver *driver, unsigned machine)
{
    for (network_stream stream = 1; stream < driver->wire_count; stream++) {
        const struct driver_wire *wire = &driver->wires[stream];

        if (wire->tag != TAG_LINK || wire->ends[0].over || wire->ends[1].over)
            continue;
        if ((wire->endpoint[0] == machine || wire->endpoint[1] == machine) &&
            prng_chance(&driver->prng, 500000))
            network_break(driver->network, stream);
    }
}

static struct bytes packet_of(struct driver *driver, struct bytes head, struct bytes content)
{
    buffer_clear(&driver->packet);
    buffer_append(&driver->packet, head.data, head.size);
    buffer_append(&driver->packet, content.data, content.size);
    return buffer_bytes(&driver->packet);
}

void driver_send_frame(struct driver *driver, unsigned from, network_stream stream,
                       struct bytes content)
{
    uint8_t head[FRAME_HEAD_SIZE] = {(uint8_t)(content.size >> 24), (uint8_t)(content.size >> 16),
                                     (uint8_t)(content.size >> 8), (uint8_t)content.size};

    network_write(driver->network, stream, from,
                  packet_of(driver, bytes_of(head, sizeof(head)), content));
}

/* Only a link that crosses a line can have a queue. */
static void watch_link(struct driver *driver, struct driver_part *part, network_stream stream)
{
    struct driver_wire *wire = wire_of(driver, stream);
    struct wire_end *end = end_of(wire, part->machine->index);

    if (end->watched ||
        driver->network->sites[wire->endpoint[0]] == driver->network->sites[wire->endpoint[1]])
        return;
    end->watched = true;
    driver_push(driver, part, DRIVER_LOOK, driver->heap->now_us + LINK_LOOK_US,
                mem_copy(&stream, sizeof(stream)));
}

void driver_look(struct driver *driver, struct driver_part *part, uint32_t stream)
{
    struct driver_wire *wire = wire_of(driver, stream);
    struct wire_end *end = end_of(wire, part->machine->index);
    const bool unsent = network_is_waiting(driver->network, stream, part->machine->index);

    end->watched = false;
    if (end->over)
        return;
    if (unsent)
        watch_link(driver, part, stream);
    if (link_watch_sees_queue(
            &end->watch, unsent,
            network_round_trip_us(driver->network, wire->endpoint[0], wire->endpoint[1]),
            driver->heap->now_us)) {
        feed_link(driver, part, stream,
                  (struct event){.kind = EVENT_LINK_QUEUES, .from = stream, .unsent = unsent});
    }
}

static void send_frame(struct driver *driver, struct driver_part *part, network_stream stream,
                       struct bytes content)
{
    struct driver_wire *wire = wire_of(driver, stream);
    const unsigned from = part->machine->index;

    if (stream == 0 || wire->tag != TAG_LINK || end_of(wire, from)->over)
        return;
    assert(content.size <= FRAME_SIZE_MAX);
    driver->frames++;
    if (driver->hooks.frame(driver->hooks.context, from, wire->endpoint[wire->endpoint[0] == from],
                            stream, content))
        driver_send_frame(driver, from, stream, content);
    watch_link(driver, part, stream);
}

/* A datagram carries both addresses, because either machine may move before it arrives. */
static void send_datagram(struct driver *driver, const struct machine *from,
                          const struct address *address, struct bytes content)
{
    const unsigned to = driver_machine_at(driver, address);
    const uint8_t hosts[2] = {from->host, host_of(driver, to)};

    network_send(driver->network, from->index, to,
                 packet_of(driver, bytes_of(hosts, sizeof(hosts)), content));
}

static void on_datagram(struct driver *driver, struct machine *machine, struct bytes packet)
{
    struct event event = {.kind = EVENT_DATAGRAM,
                          .address = driver_address(packet.data[0]),
                          .bytes = bytes_of(packet.data + 2, packet.size - 2)};

    if (packet.data[1] == machine->host)
        driver_step(driver, &machine->parts[MACHINE_CONTROL], &event);
}

static void close_wire(struct driver *driver, struct driver_part *part, network_stream stream)
{
    struct driver_wire *wire = wire_of(driver, stream);
    struct wire_end *end = end_of(wire, part->machine->index);

    if (stream == 0 || wire->tag == 0 || end->over)
        return;
    end->over = true;
    network_close(driver->network, stream, part->machine->index);
}

static void send_client(struct driver *driver, struct driver_part *part, network_stream stream,
                        struct bytes bytes)
{
    struct driver_wire *wire = wire_of(driver, stream);

    if (stream != 0 && wire->tag == TAG_CLIENT && !end_of(wire, part->machine->index)->over)
        network_write(driver->network, stream, part->machine->index, bytes);
}

static void tell_later(struct driver *driver, struct driver_part *part, network_stream stream,
                       uint64_t size)
{
    end_of(wire_of(driver, stream), part->machine->index)->tell += size;
    driver_push(driver, part, DRIVER_RESUME, driver->heap->now_us,
                mem_copy(&stream, sizeof(stream)));
}

void driver_wire_effect(struct driver *driver, struct driver_part *part,
                        const struct effect *effect, struct bytes bytes)
{
    network_stream stream = (network_stream)effect->to;

    if (effect->kind == EFFECT_LINK_OPEN) {
        open_link(driver, part, effect);
    } else if (effect->kind == EFFECT_LINK_SEND) {
        send_frame(driver, part, stream, bytes);
        if (effect->size > 0)
            tell_later(driver, part, stream, effect->size);
    } else if (effect->kind == EFFECT_LINK_CLOSE || effect->kind == EFFECT_CLIENT_CLOSE) {
        close_wire(driver, part, stream);
    } else if (effect->kind == EFFECT_CLIENT_SEND) {
        send_client(driver, part, stream, bytes);
    } else if (effect->kind == EFFECT_CLIENT_PAUSE) {
        end_of(wire_of(driver, stream), part->machine->index)->paused = true;
    } else if (effect->kind == EFFECT_CLIENT_RESUME) {
        end_of(wire_of(driver, stream), part->machine->index)->paused = false;
        driver_push(driver, part, DRIVER_RESUME, driver->heap->now_us,
                    mem_copy(&stream, sizeof(stream)));
    } else {
        assert(effect->kind == EFFECT_DATAGRAM);
        send_datagram(driver, part->machine, &effect->address, bytes);
    }
}

/* Takes one frame off the input; false: there is none, or the link is over. */
static bool hand_on_frame(struct driver *driver, struct driver_part *part, network_stream stream)
{
    struct wire_end *end = end_of(wire_of(driver, stream), part->machine->index);
    struct event event = {.kind = EVENT_LINK_BYTES, .from = stream};
    struct bytes input = buffer_bytes(&end->input);
    CLEANUP(mem_freep) uint8_t *copy = NULL;
    size_t size;

    if (end->over || input.size < FRAME_HEAD_SIZE)
        return false;
    size = (size_t)input.data[0] << 24 | (size_t)input.data[1] << 16 | (size_t)input.data[2] << 8 |
           input.data[3];
    assert(size <= FRAME_SIZE_MAX);
    if (input.size < FRAME_HEAD_SIZE + size)
        return false;
    copy = mem_copy(input.data + FRAME_HEAD_SIZE, size);
    buffer_consume(&end->input, FRAME_HEAD_SIZE + size);
    event.bytes = bytes_of(copy, size);
    feed_link(driver, part, stream, event);
    return part->node != NULL;
}

static bool hand_on_message(struct driver *driver, struct driver_part *part, network_stream stream)
{
    struct wire_end *end = end_of(wire_of(driver, stream), part->machine->index);
    struct event event = {
        .kind = EVENT_CLIENT_BYTES, .from = stream, .waited_ms = part->machine->waited_ms};
    CLEANUP(mem_freep) uint8_t *copy = NULL;
    size_t size;

    if (end->over || end->paused || end->input.size == 0)
        return false;
    if (rpc_request_size(buffer_bytes(&end->input), &size, NULL) != 0)
        return false;
    copy = mem_copy(end->input.data, size);
    buffer_consume(&end->input, size);
    event.bytes = bytes_of(copy, size);
    driver_step(driver, part, &event);
    return part->node != NULL;
}

void driver_resume(struct driver *driver, struct driver_part *part, uint32_t stream)
{
    struct wire_end *end = end_of(wire_of(driver, stream), part->machine->index);
    struct event sent = {.kind = EVENT_LINK_SENT, .from = stream, .write = end->tell};

    end->tell = 0;
    if (sent.write > 0 && !end->over)
        feed_link(driver, part, stream, sent);
    while (sent.write == 0 && hand_on_message(driver, part, stream)) {
    }
}

static void on_bytes(struct driver *driver, struct driver_part *part,
                     const struct network_event *event)
{
    struct driver_wire *wire = wire_of(driver, event->stream);
    struct wire_end *end = end_of(wire, part->machine->index);

    if (end->over)
        return;
    buffer_append(&end->input, event->bytes.data, event->bytes.size);
    if (wire->tag == TAG_CLIENT) {
        driver_resume(driver, part, event->stream);
        return;
    }
    while (hand_on_frame(driver, part, event->stream)) {
    }
}

static void on_up(struct driver *driver, struct driver_part *part,
                  const struct network_event *event)
{
    struct driver_wire *wire = wire_of(driver, event->stream);
    struct wire_end *end = end_of(wire, part->machine->index);
    struct event up = {.kind = EVENT_LINK_UP, .from = event->stream};

    if (end->over)
        return;
    end->up = true;
    if (wire->tag == TAG_CLIENT)
        up.kind = EVENT_CLIENT_OPEN;
    feed_link(driver, part, event->stream, up);
}

/* Nobody listens at the port of a loop that is no more, has stopped or has moved. */
static bool refuses(struct driver *driver, const struct driver_part *part, network_stream stream)
{
    const struct driver_wire *wire = wire_of(driver, stream);
    const uint8_t host = wire->host[wire->endpoint[0] != part->machine->index];

    if (part->node && !part->stopped && host == part->machine->host)
        return false;
    end_of(wire_of(driver, stream), part->machine->index)->over = true;
    network_close(driver->network, stream, part->machine->index);
    return true;
}

void driver_wire_event(struct driver *driver, struct machine *machine,
                       const struct network_event *event)
{
    const struct driver_wire *wire;
    struct driver_part *part;

    if (event->kind == NETWORK_DATAGRAM) {
        on_datagram(driver, machine, event->bytes);
        return;
    }
    wire = wire_of(driver, event->stream);
    part = &machine->parts[wire->part[wire->endpoint[0] == machine->index ? 0 : 1]];
    if (refuses(driver, part, event->stream))
        return;
    if (event->kind == NETWORK_ACCEPTED || event->kind == NETWORK_CONNECTED) {
        on_up(driver, part, event);
    } else if (event->kind == NETWORK_BYTES) {
        on_bytes(driver, part, event);
    } else {
        assert(event->kind == NETWORK_CLOSED || event->kind == NETWORK_BROKEN);
        end_wire(driver, part, event->stream,
                 network_refuses(driver->network, event->from) ? ECONNREFUSED : 0);
    }
}

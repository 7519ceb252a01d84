/* SPDX-License-Identifier: Apache-2.0
 *
 * Carries streams and datagrams. A cut is silent, like a broken cable: it loses datagrams, and it
 * stalls streams without closing them. TCP's own losses and congestion are not imitated. */
#include "deploy/local/wan/wan.h"
#include "proto/base/memory.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    UNDER_WAY_MAX = 2 << 20, /* in one direction of a stream; Linux's window allows about as much */
    DATAGRAMS_AT_ONCE = 256,
    READ_SIZE = 64 << 10,
    LIMITED_READ_SIZE = 16 << 10, /* streams that share a line take turns with so much */
};

/* One direction of a stream. */
struct flow {
    struct stream *stream;
    unsigned from, to; /* regions */
    ev_io source, sink;
    ev_timer timer;
    struct packets packets;
    size_t under_way;
    ev_tstamp read_s; /* not before */
    bool ended;       /* its source has closed */
};

struct stream {
    LIST_ENTRY(stream) others;
    struct flow flows[2];
};

static uint8_t arrived[READ_SIZE];

static struct packet *packet_new(size_t size, ev_tstamp due_s)
{
    struct packet *packet = mem_resize(NULL, 1, sizeof(*packet) + size);

    *packet = (struct packet){.due_s = due_s, .size = size};
    memcpy(packet->data, arrived, size);
    return packet;
}

static void drop_first(struct packets *packets)
{
    struct packet *packet = STAILQ_FIRST(packets);

    STAILQ_REMOVE_HEAD(packets, next);
    mem_free(packet);
}

/* `at_s` 0: never. */
static void wake_at(struct wan *wan, ev_timer *timer, ev_tstamp at_s)
{
    ev_timer_stop(wan->loop, timer);
    if (at_s == 0.)
        return;
    ev_timer_set(timer, at_s - ev_now(wan->loop), 0.);
    ev_timer_start(wan->loop, timer);
}

/* --- streams --- */

static void stream_free(struct wan *wan, struct stream *stream)
{
    for (struct flow *flow = stream->flows; flow < stream->flows + 2; flow++) {
        ev_io_stop(wan->loop, &flow->source);
        ev_io_stop(wan->loop, &flow->sink);
        ev_timer_stop(wan->loop, &flow->timer);
        while (!STAILQ_EMPTY(&flow->packets))
            drop_first(&flow->packets);
    }
    (void)close(stream->flows[0].source.fd);
    (void)close(stream->flows[1].source.fd);
    LIST_REMOVE(stream, others);
    mem_free(stream);
}

/* Sends what is due. False: the receiver takes no more now. Bytes for a dead one are dropped. */
static bool deliver(struct wan *wan, struct flow *flow)
{
    struct packet *packet;

    while ((packet = STAILQ_FIRST(&flow->packets)) && packet->due_s <= ev_now(wan->loop)) {
        const size_t rest = packet->size - packet->sent;
        const ssize_t sent =
            rest ? send(flow->sink.fd, packet->data + packet->sent, rest, MSG_NOSIGNAL)
                 : shutdown(flow->sink.fd, SHUT_WR);

        if (sent < 0 && errno == EAGAIN)
            return false;
        packet->sent += sent < 0 ? rest : (size_t)sent;
        if (packet->sent < packet->size)
            return false;
        wan->lines[flow->from][flow->to].bytes += packet->size;
        flow->under_way -= packet->size;
        drop_first(&flow->packets);
    }
    return true;
}

static void watch(struct wan *wan, ev_io *watcher, bool wanted)
{
    if (wanted)
        ev_io_start(wan->loop, watcher);
    else
        ev_io_stop(wan->loop, watcher);
}

static void advance(struct wan *wan, struct flow *flow)
{
    const bool cut = wan_is_cut(wan, flow->from, flow->to);
    const bool full = !cut && !deliver(wan, flow);
    const bool limited = flow->read_s > ev_now(wan->loop);
    const struct packet *next = cut || full ? NULL : STAILQ_FIRST(&flow->packets);
    ev_tstamp wake_s = next ? next->due_s : 0.;

    if (limited && (!next || flow->read_s < wake_s))
        wake_s = flow->read_s;
    watch(wan, &flow->sink, full);
    watch(wan, &flow->source, !flow->ended && !limited && flow->under_way < UNDER_WAY_MAX);
    wake_at(wan, &flow->timer, wake_s);
}

/* During a cut, nodes give up on one new stream after another. Those are not kept. */
static bool is_over(const struct wan *wan, const struct flow *flow)
{
    return flow->ended && (STAILQ_EMPTY(&flow->packets) || wan_is_cut(wan, flow->from, flow->to));
}

static void run(struct wan *wan, struct flow *flow)
{
    advance(wan, flow);
    if (is_over(wan, &flow->stream->flows[0]) && is_over(wan, &flow->stream->flows[1]))
        stream_free(wan, flow->stream);
}

static void on_source(struct ev_loop *loop, ev_io *watcher, int)
{
    struct wan *wan = ev_userdata(loop);
    struct flow *flow = watcher->data;
    struct line *line = &wan->lines[flow->from][flow->to];
    const bool far = flow->from != flow->to, limited = far && wan->rate > 0;
    const ssize_t got = read(watcher->fd, arrived, limited ? LIMITED_READ_SIZE : READ_SIZE);
    const size_t size = got > 0 ? (size_t)got : 0;
    struct packet *packet;

    if (got < 0 && errno == EAGAIN)
        return;
    flow->read_s = ev_now(loop);
    if (limited)
        flow->read_s = line->free_s = MAX(line->free_s, ev_now(loop)) + (double)size / wan->rate;
    packet = packet_new(size, flow->read_s + (far ? wan->delay_ms / 1000. : 0.));
    STAILQ_INSERT_TAIL(&flow->packets, packet, next);
    flow->under_way += size;
    flow->ended = size == 0;
    run(wan, flow);
}

static void on_sink(struct ev_loop *loop, ev_io *watcher, int)
{
    run(ev_userdata(loop), watcher->data);
}

static void on_timer(struct ev_loop *loop, ev_timer *timer, int)
{
    run(ev_userdata(loop), timer->data);
}

static void flow_start(struct wan *wan, struct flow *flow, int source, int sink)
{
    const int on = 1;

    (void)setsockopt(sink, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    STAILQ_INIT(&flow->packets);
    ev_io_init(&flow->source, on_source, source, EV_READ);
    ev_io_init(&flow->sink, on_sink, sink, EV_WRITE);
    ev_init(&flow->timer, on_timer);
    flow->source.data = flow->sink.data = flow->timer.data = flow;
    advance(wan, flow);
}

static void stream_new(struct wan *wan, const int fds[static 2], const unsigned regions[static 2])
{
    struct stream *stream = mem_alloc(sizeof(*stream));

    LIST_INSERT_HEAD(&wan->streams, stream, others);
    for (unsigned i = 0; i < 2; i++) {
        stream->flows[i] =
            (struct flow){.stream = stream, .from = regions[i], .to = regions[1 - i]};
        flow_start(wan, &stream->flows[i], fds[i], fds[1 - i]);
    }
}

/* `any_port`: some route of that region will do. NULL: the sender is no node. */
static const struct route *route_of(const struct wan *wan, const struct sockaddr_in *sender,
                                    bool any_port)
{
    for (const struct route *route = wan->routes; route < wan->routes + wan->route_count; route++) {
        if (route->back.sin_addr.s_addr == sender->sin_addr.s_addr &&
            (any_port || route->back.sin_port == sender->sin_port))
            return route;
    }
    return NULL;
}

static void on_listener(struct ev_loop *loop, ev_io *watcher, int)
{
    struct wan *wan = ev_userdata(loop);
    const struct route *to = watcher->data, *from;
    struct sockaddr_in sender = {0};
    socklen_t size = sizeof(sender);
    int fds[2] = {accept4(watcher->fd, (struct sockaddr *)&sender, &size, SOCK_NONBLOCK), -1};

    if (fds[0] < 0)
        return;
    from = route_of(wan, &sender, true);
    fds[1] = from ? socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0) : -1;
    if (!from || fds[1] < 0) {
        (void)close(fds[0]);
        return;
    }
    /* A failure shows as the end of the stream. */
    (void)connect(fds[1], (const struct sockaddr *)&to->back, sizeof(to->back));
    stream_new(wan, fds, (unsigned[]){from->region, to->region});
}

void traffic_resume(struct wan *wan)
{
    for (struct stream *stream = LIST_FIRST(&wan->streams); stream;
         stream = LIST_NEXT(stream, others)) {
        wake_at(wan, &stream->flows[0].timer, ev_now(wan->loop));
        wake_at(wan, &stream->flows[1].timer, ev_now(wan->loop));
    }
}

/* --- datagrams --- */

/* It leaves from the sender's front, because gossip expects a member at its advertised address. */
static void forward(struct wan *wan, const struct route *from, const struct route *to,
                    struct bytes datagram)
{
    if (wan_is_cut(wan, from->region, to->region))
        return;
    wan->lines[from->region][to->region].bytes += datagram.size;
    (void)sendto(from->datagrams.fd, datagram.data, datagram.size, 0,
                 (const struct sockaddr *)&to->back, sizeof(to->back));
}

static void on_datagrams_due(struct ev_loop *loop, ev_timer *timer, int)
{
    struct wan *wan = ev_userdata(loop);
    const struct packet *packet;

    while ((packet = STAILQ_FIRST(&wan->datagrams)) && packet->due_s <= ev_now(loop)) {
        forward(wan, packet->from, packet->to, bytes_of(packet->data, packet->size));
        drop_first(&wan->datagrams);
    }
    wake_at(wan, timer, packet ? packet->due_s : 0.);
}

/* False: none waits. */
static bool take_datagram(struct wan *wan, const struct route *to)
{
    struct sockaddr_in sender = {0};
    socklen_t size = sizeof(sender);
    const ssize_t got =
        recvfrom(to->datagrams.fd, arrived, sizeof(arrived), 0, (struct sockaddr *)&sender, &size);
    const struct route *from = got > 0 ? route_of(wan, &sender, false) : NULL;
    struct packet *packet;

    if (!from)
        return got >= 0;
    if (from->region == to->region) {
        forward(wan, from, to, bytes_of(arrived, (size_t)got));
        return true;
    }
    packet = packet_new((size_t)got, ev_now(wan->loop) + wan->delay_ms / 1000.);
    packet->from = from;
    packet->to = to;
    STAILQ_INSERT_TAIL(&wan->datagrams, packet, next);
    wake_at(wan, &wan->datagrams_due, STAILQ_FIRST(&wan->datagrams)->due_s);
    return true;
}

/* On a busy machine the loop turns rarely. With one datagram a turn, pings would queue up. */
static void on_datagrams(struct ev_loop *loop, ev_io *watcher, int)
{
    for (unsigned i = 0; i < DATAGRAMS_AT_ONCE; i++) {
        if (!take_datagram(ev_userdata(loop), watcher->data))
            break;
    }
}

/* --- both --- */

/* A descriptor, or -errno. */
static int bound_socket(const struct sockaddr_in *address, int type)
{
    const int fd = socket(AF_INET, type | SOCK_NONBLOCK, 0), reuse = type == SOCK_STREAM;
    int r;

    if (fd < 0)
        return -errno;
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &reuse, sizeof(reuse));
    if (bind(fd, (const struct sockaddr *)address, sizeof(*address)) == 0 &&
        (type == SOCK_DGRAM || listen(fd, SOMAXCONN) == 0))
        return fd;
    r = -errno;
    (void)close(fd);
    return r;
}

int traffic_listen(struct wan *wan, struct route *route)
{
    const int listener = bound_socket(&route->front, SOCK_STREAM);
    const int datagrams = listener < 0 ? listener : bound_socket(&route->front, SOCK_DGRAM);

    if (datagrams < 0) {
        if (listener >= 0)
            (void)close(listener);
        return datagrams;
    }
    ev_io_init(&route->listener, on_listener, listener, EV_READ);
    ev_io_init(&route->datagrams, on_datagrams, datagrams, EV_READ);
    route->listener.data = route->datagrams.data = route;
    ev_io_start(wan->loop, &route->listener);
    ev_io_start(wan->loop, &route->datagrams);
    return 0;
}

void traffic_init(struct wan *wan)
{
    LIST_INIT(&wan->streams);
    STAILQ_INIT(&wan->datagrams);
    ev_init(&wan->datagrams_due, on_datagrams_due);
}

void traffic_fini(struct wan *wan)
{
    while (!LIST_EMPTY(&wan->streams))
        stream_free(wan, LIST_FIRST(&wan->streams));
    while (!STAILQ_EMPTY(&wan->datagrams))
        drop_first(&wan->datagrams);
    for (unsigned i = 0; i < wan->route_count; i++) {
        (void)close(wan->routes[i].listener.fd);
        (void)close(wan->routes[i].datagrams.fd);
    }
}

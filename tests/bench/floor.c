/* SPDX-License-Identifier: Apache-2.0
 *
 * The floor: what three processes that exchange the messages of a replicated store cost at least.
 *
 * Each takes requests of clients in MessagePack-RPC (as `shoal bench --no-route` sends them), hands
 * a put to the two others and answers at the first ack (w=2 of n=3; with `dw`, when two of the
 * three have synced it), asks one other for a get (r=2). Each put is a read-modify-write in a log
 * at all three: look up the key, read its old record back, append the new one. A turn of the loop
 * is one epoll_wait, one read for each socket that has something, one write to the log, then one
 * sealed record and one write for each peer and one write for each client. There is nothing else:
 * no versions, no hints, no membership, no timeouts, no compaction, no recovery, and no error but
 * the end of the process.
 *
 *     floor INDEX PORT KEYS LOG     INDEX 0 to 2; peers at PORT + INDEX, clients at PORT + 10 +
 * INDEX */
#include "proto/base/memory.h"
#include "tests/bench/floor_answer.h"
#include "tests/bench/floor_log.h"
#include "tests/bench/floor_scan.h"
#include "tests/bench/floor_sync.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <sodium.h>

enum {
    NODES = 3,
    EVENTS_MAX = 256,
    READ_SIZE = 256 << 10,
    RECORD_SIZE_MAX = 65535, /* sealed */
    TAG_SIZE = crypto_aead_chacha20poly1305_IETF_ABYTES,
    NONCE_SIZE = crypto_aead_chacha20poly1305_IETF_NPUBBYTES,
    KEY_SIZE = crypto_aead_chacha20poly1305_IETF_KEYBYTES,
};

enum kind { KIND_PUT = 1, KIND_PUT_SYNCED, KIND_ACK, KIND_GET, KIND_VALUE };

/* Between nodes, then key and value. */
struct message {
    uint32_t kind;
    uint32_t place; /* of the request at its coordinator */
    uint32_t key_size, value_size;
};

struct socket {
    int fd;
    int peer; /* -1: a client */
    bool dirty, full;
    struct buffer in;        /* the beginning of a request or of a sealed record */
    struct buffer plain;     /* what a peer's records hold */
    struct buffer out, wire; /* a client's `out` is what leaves */
    size_t sent;             /* of that */
    uint8_t seal_key[KEY_SIZE], open_key[KEY_SIZE];
    uint64_t seal_count, open_count;
};

struct request {
    struct socket *client;
    uint32_t id, next_free;
    unsigned acks;       /* of a put, its coordinator's among them */
    uint32_t value_size; /* of a get: what is here */
    uint8_t bytes[FLOOR_VALUE_SIZE_MAX];
};

/* An ack that waits until the log is synced as far as `until`. */
struct deferred {
    uint64_t until;
    struct socket *peer; /* NULL: the coordinator's own */
    uint32_t place;
};

static struct {
    int epoll, listener;
    struct floor_log log;
    struct floor_sync sync;
    struct deferred *held; /* oldest first */
    unsigned deferred_count, held_capacity;
    unsigned self, turn;
    struct socket *peers[NODES];
    struct socket *dirty[EVENTS_MAX * 4 + NODES];
    unsigned dirty_count;
    struct request *requests;
    uint32_t request_count, free_request; /* place + 1; 0: none */
    uint8_t *scratch;
} here;

/* --- sockets --- */

static void note_dirty(struct socket *socket)
{
    if (socket->dirty)
        return;
    socket->dirty = true;
    floor_check(here.dirty_count < ARRAY_SIZE(here.dirty), "dirty");
    here.dirty[here.dirty_count++] = socket;
}

static void nonce_of(uint64_t count, uint8_t nonce[static NONCE_SIZE])
{
    memset(nonce, 0, NONCE_SIZE);
    memcpy(nonce, &count, sizeof(count));
}

/* One record, or a few if much is to leave. */
static void seal(struct socket *socket)
{
    for (size_t at = 0; at < socket->out.size;) {
        const size_t size = MIN(socket->out.size - at, (size_t)RECORD_SIZE_MAX - TAG_SIZE);
        const uint16_t sealed_size = (uint16_t)(size + TAG_SIZE);
        uint8_t nonce[NONCE_SIZE];

        nonce_of(socket->seal_count++, nonce);
        buffer_append(&socket->wire, &sealed_size, sizeof(sealed_size));
        buffer_reserve(&socket->wire, sealed_size);
        crypto_aead_chacha20poly1305_ietf_encrypt(socket->wire.data + socket->wire.size, NULL,
                                                  socket->out.data + at, size, NULL, 0, NULL, nonce,
                                                  socket->seal_key);
        socket->wire.size += sealed_size;
        at += size;
    }
    buffer_clear(&socket->out);
}

static void watch(struct socket *socket, bool full)
{
    struct epoll_event event = {.events = EPOLLIN | (full ? EPOLLOUT : 0), .data.ptr = socket};

    if (socket->full == full)
        return;
    socket->full = full;
    floor_check(epoll_ctl(here.epoll, EPOLL_CTL_MOD, socket->fd, &event) == 0, "epoll_ctl");
}

static void flush(struct socket *socket)
{
    struct buffer *wire = socket->peer >= 0 ? &socket->wire : &socket->out;
    ssize_t sent;

    socket->dirty = false;
    if (socket->peer >= 0)
        seal(socket);
    if (wire->size == 0 || socket->fd < 0)
        return;
    sent = send(socket->fd, wire->data + socket->sent, wire->size - socket->sent,
                MSG_NOSIGNAL | MSG_DONTWAIT);
    if (sent > 0)
        socket->sent += (size_t)sent;
    if (socket->sent == wire->size) {
        buffer_clear(wire);
        socket->sent = 0;
    }
    watch(socket, wire->size > 0);
}

/* --- requests --- */

static struct buffer *answer_to(const struct request *request)
{
    note_dirty(request->client);
    return &request->client->out;
}

static struct request *request_new(struct socket *client, uint32_t id)
{
    struct request *request;

    if (here.free_request == 0) {
        const uint32_t count = MAX(here.request_count * 2, 1024U);

        here.requests = mem_resize(here.requests, count, sizeof(*request));
        for (; here.request_count < count; here.request_count++) {
            here.requests[here.request_count].next_free = here.free_request;
            here.free_request = here.request_count + 1;
        }
    }
    request = &here.requests[here.free_request - 1];
    here.free_request = request->next_free;
    request->client = client;
    request->id = id;
    request->acks = 0;
    request->value_size = 0;
    return request;
}

static void request_free(struct request *request)
{
    request->next_free = here.free_request;
    here.free_request = (uint32_t)(request - here.requests) + 1;
}

static void tell(struct socket *peer, const struct message *message, struct bytes key,
                 struct bytes value)
{
    note_dirty(peer);
    buffer_append(&peer->out, message, sizeof(*message));
    buffer_append(&peer->out, key.data, key.size);
    buffer_append(&peer->out, value.data, value.size);
}

static void ack(struct request *request)
{
    if (++request->acks == 2)
        floor_answer_put(answer_to(request), request->id);
    if (request->acks == NODES)
        request_free(request);
}

/* Of what was put last. */
static void hold_ack(struct socket *peer, uint32_t place)
{
    if (here.deferred_count == here.held_capacity) {
        here.held_capacity = MAX(here.held_capacity * 2, 1024U);
        here.held = mem_resize(here.held, here.held_capacity, sizeof(*here.held));
    }
    here.held[here.deferred_count++] = (struct deferred){
        .until = here.log.size + here.log.chunk.size, .peer = peer, .place = place};
}

static void begin_put(struct request *request, struct bytes key, struct bytes value, bool synced)
{
    const struct message message = {.kind = synced ? KIND_PUT_SYNCED : KIND_PUT,
                                    .place = (uint32_t)(request - here.requests),
                                    .key_size = (uint32_t)key.size,
                                    .value_size = (uint32_t)value.size};

    floor_log_put(&here.log, key, value);
    for (unsigned i = 0; i < NODES; i++) {
        if (i != here.self)
            tell(here.peers[i], &message, key, value);
    }
    if (synced)
        hold_ack(NULL, message.place);
    else
        ack(request);
}

static void begin_get(struct request *request, struct bytes key)
{
    const struct message message = {.kind = KIND_GET,
                                    .place = (uint32_t)(request - here.requests),
                                    .key_size = (uint32_t)key.size};
    const unsigned peer = (here.self + 1 + here.turn++ % (NODES - 1)) % NODES;

    request->value_size = floor_log_get(&here.log, key, request->bytes);
    tell(here.peers[peer], &message, key, bytes_of(NULL, 0));
}

static void take_message(struct socket *peer, const struct message *message, struct bytes key,
                         struct bytes value)
{
    struct message answer = {.kind = KIND_ACK, .place = message->place};
    struct request *request = NULL;
    uint8_t bytes[FLOOR_VALUE_SIZE_MAX];

    if (message->kind == KIND_ACK || message->kind == KIND_VALUE)
        request = &here.requests[message->place];

    switch (message->kind) {
    case KIND_PUT:
        floor_log_put(&here.log, key, value);
        tell(peer, &answer, bytes_of(NULL, 0), bytes_of(NULL, 0));
        break;
    case KIND_PUT_SYNCED:
        floor_log_put(&here.log, key, value);
        hold_ack(peer, message->place);
        break;
    case KIND_ACK:
        ack(request);
        break;
    case KIND_GET:
        answer.kind = KIND_VALUE;
        answer.value_size = floor_log_get(&here.log, key, bytes);
        tell(peer, &answer, bytes_of(NULL, 0), bytes_of(bytes, answer.value_size));
        break;
    case KIND_VALUE:
        if (value.size != request->value_size ||
            (value.size && memcmp(value.data, request->bytes, value.size) != 0)) {
            request->value_size = (uint32_t)value.size;
            memcpy(request->bytes, value.data, value.size);
        }
        floor_answer_get(answer_to(request), request->id,
                         bytes_of(request->bytes, request->value_size));
        request_free(request);
        break;
    default:
        floor_check(false, "message");
    }
}

/* A sync has ended. */
static void send_held(void)
{
    const uint64_t synced = floor_sync_end(&here.sync);
    unsigned sent = 0;

    for (; sent < here.deferred_count && here.held[sent].until <= synced; sent++) {
        const struct deferred *held = &here.held[sent];

        if (held->peer) {
            tell(held->peer, &(struct message){.kind = KIND_ACK, .place = held->place},
                 bytes_of(NULL, 0), bytes_of(NULL, 0));
        } else {
            ack(&here.requests[held->place]);
        }
    }
    here.deferred_count -= sent;
    memmove(here.held, here.held + sent, here.deferred_count * sizeof(*here.held));
}

/* --- what arrives --- */

/* One request off *rest; false: it is not whole. */
static bool take_request(struct socket *client, struct bytes *rest)
{
    struct bytes all = *rest, id = {0}, method = {0}, unused, bucket, key, value = {0};
    struct request *request;
    bool synced = false;
    unsigned count;

    if (all.size < 3 || all.data[0] != 0x94)
        return false;
    all = bytes_of(all.data + 2, all.size - 2);
    id = bytes_of(all.data, 1); /* of a small number, which is its own byte */
    if (!floor_scan(&all, &id) || !floor_scan(&all, &method) || all.size == 0)
        return false;
    count = *all.data & 15U;
    all = bytes_of(all.data + 1, all.size - 1);
    if (count < 2) { /* hello, ping: an empty map will do */
        if (count && !floor_scan(&all, &unused))
            return false;
        note_dirty(client);
        floor_answer_empty(&client->out, floor_number(id));
        *rest = all;
        return true;
    }
    if (!floor_scan(&all, &bucket) || !floor_scan(&all, &key))
        return false;
    for (unsigned i = 2; i < count; i++) {
        const uint8_t *begin = all.data;

        if (!floor_scan(&all, i == 2 && *method.data == 'p' ? &value : &unused))
            return false;
        synced = i == 3 && floor_has(bytes_of(begin, (size_t)(all.data - begin)), "dw");
    }
    floor_check(key.size <= FLOOR_KEY_SIZE_MAX && value.size <= FLOOR_VALUE_SIZE_MAX, "sizes");
    request = request_new(client, floor_number(id));
    if (*method.data == 'p')
        begin_put(request, key, value, synced);
    else
        begin_get(request, key);
    *rest = all;
    return true;
}

/* Takes the messages that are whole; what is left stays. */
static void take_messages(struct socket *peer)
{
    struct bytes rest = buffer_bytes(&peer->plain);

    while (rest.size >= sizeof(struct message)) {
        struct message message;
        struct bytes key, value;

        memcpy(&message, rest.data, sizeof(message));
        if (rest.size < sizeof(message) + message.key_size + message.value_size)
            break;
        key = bytes_of(rest.data + sizeof(message), message.key_size);
        value = bytes_of(key.data + key.size, message.value_size);
        take_message(peer, &message, key, value);
        rest =
            bytes_of(value.data + value.size, rest.size - sizeof(message) - key.size - value.size);
    }
    buffer_consume(&peer->plain, peer->plain.size - rest.size);
}

/* Opens one sealed record and cuts it off *rest; false: it is not whole. */
static bool take_record(struct socket *peer, struct bytes *rest)
{
    uint8_t nonce[NONCE_SIZE];
    uint16_t size;
    int r;

    if (rest->size < sizeof(size))
        return false;
    memcpy(&size, rest->data, sizeof(size));
    if (rest->size < sizeof(size) + size)
        return false;
    nonce_of(peer->open_count++, nonce);
    buffer_reserve(&peer->plain, size);
    r = crypto_aead_chacha20poly1305_ietf_decrypt(peer->plain.data + peer->plain.size, NULL, NULL,
                                                  rest->data + sizeof(size), size, NULL, 0, nonce,
                                                  peer->open_key);
    floor_check(r == 0, "damaged record");
    peer->plain.size += size - (size_t)TAG_SIZE;
    *rest = bytes_of(rest->data + sizeof(size) + size, rest->size - sizeof(size) - size);
    return true;
}

static void take_bytes(struct socket *socket, struct bytes arrived)
{
    struct bytes rest = arrived;

    if (socket->in.size > 0) {
        buffer_append(&socket->in, arrived.data, arrived.size);
        rest = buffer_bytes(&socket->in);
    }
    while (socket->peer >= 0 ? take_record(socket, &rest) : take_request(socket, &rest))
        ;
    if (socket->peer >= 0)
        take_messages(socket);
    if (socket->in.size > 0)
        buffer_consume(&socket->in, socket->in.size - rest.size);
    else
        buffer_append(&socket->in, rest.data, rest.size);
}

static void read_socket(struct socket *socket)
{
    const ssize_t got = recv(socket->fd, here.scratch, READ_SIZE, MSG_DONTWAIT);

    if (got < 0 && errno == EAGAIN)
        return;
    if (got > 0) {
        take_bytes(socket, bytes_of(here.scratch, (size_t)got));
        return;
    }
    if (socket->peer >= 0)
        exit(EXIT_SUCCESS);  /* they are ended together */
    (void)close(socket->fd); /* answers to it may come yet, so it stays in memory */
    socket->fd = -1;
}

/* --- life cycle --- */

static struct socket *socket_new(int fd, int peer)
{
    struct socket *socket = mem_alloc(sizeof(*socket));
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = socket};
    const int one = 1;

    floor_check(fd >= 0, "accept");
    *socket = (struct socket){.fd = fd, .peer = peer};
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
    floor_check(epoll_ctl(here.epoll, EPOLL_CTL_ADD, fd, &event) == 0, "epoll_ctl");
    if (peer >= 0) {
        /* Not secret: this is to cost what sealing costs. */
        memset(socket->seal_key, (int)(here.self * NODES) + peer, KEY_SIZE);
        memset(socket->open_key, peer * NODES + (int)here.self, KEY_SIZE);
        here.peers[peer] = socket;
    }
    return socket;
}

static struct sockaddr_in address_of(unsigned port)
{
    return (struct sockaddr_in){.sin_family = AF_INET,
                                .sin_port = htons((uint16_t)port),
                                .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

static int listen_at(unsigned port)
{
    const struct sockaddr_in address = address_of(port);
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), one = 1;

    floor_check(fd >= 0, "socket");
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one));
    floor_check(bind(fd, (const struct sockaddr *)&address, sizeof(address)) == 0, "bind");
    floor_check(listen(fd, SOMAXCONN) == 0, "listen");
    return fd;
}

/* Dials those with a lower index, who listen already, and waits for the others. */
static void meet_peers(unsigned port)
{
    const int listener = listen_at(port + here.self);
    uint8_t index = (uint8_t)here.self;

    for (unsigned i = 0; i < here.self; i++) {
        const struct sockaddr_in address = address_of(port + i);
        const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

        floor_check(connect(fd, (const struct sockaddr *)&address, sizeof(address)) == 0,
                    "connect");
        floor_check(send(fd, &index, 1, 0) == 1, "send");
        (void)socket_new(fd, (int)i);
    }
    for (unsigned i = here.self + 1; i < NODES; i++) {
        const int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);

        floor_check(recv(fd, &index, 1, 0) == 1 && index < NODES, "recv");
        (void)socket_new(fd, index);
    }
    (void)close(listener);
}

/* Acks leave behind the log's write; to peers first, because others wait for them. */
static void end_turn(void)
{
    floor_log_write(&here.log);
    if (here.deferred_count > 0)
        floor_sync_begin(&here.sync, &here.log);
    for (unsigned i = 0; i < here.dirty_count; i++) {
        if (here.dirty[i]->peer >= 0)
            flush(here.dirty[i]);
    }
    for (unsigned i = 0; i < here.dirty_count; i++) {
        if (here.dirty[i]->peer < 0)
            flush(here.dirty[i]);
    }
    here.dirty_count = 0;
}

static void take_event(const struct epoll_event *event)
{
    struct socket *socket = event->data.ptr;

    if (event->data.ptr == &here.sync) {
        send_held();
        return;
    }
    if (!socket) {
        (void)socket_new(accept4(here.listener, NULL, NULL, SOCK_CLOEXEC), -1);
        return;
    }
    if (event->events & EPOLLOUT)
        note_dirty(socket);
    if (event->events & ~(uint32_t)EPOLLOUT)
        read_socket(socket);
}

static void run(void)
{
    struct epoll_event events[EVENTS_MAX];

    for (;;) {
        const int count = epoll_wait(here.epoll, events, EVENTS_MAX, -1);

        floor_check(count >= 0 || errno == EINTR, "epoll_wait");
        for (int i = 0; i < count; i++)
            take_event(&events[i]);
        end_turn();
    }
}

int main(int argc, char **argv)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = &here.sync};
    uint64_t keys;
    unsigned port;

    if (argc != 5) {
        (void)fputs("usage: floor INDEX PORT KEYS LOG\n", stderr);
        return EXIT_FAILURE;
    }
    here.self = (unsigned)strtoul(argv[1], NULL, 10);
    port = (unsigned)strtoul(argv[2], NULL, 10);
    keys = strtoull(argv[3], NULL, 10);
    floor_check(here.self < NODES && sodium_init() >= 0, "libsodium");
    here.scratch = mem_alloc(READ_SIZE);
    floor_log_open(&here.log, argv[4], keys);
    here.epoll = epoll_create1(EPOLL_CLOEXEC);
    floor_sync_start(&here.sync, &here.log);
    floor_check(epoll_ctl(here.epoll, EPOLL_CTL_ADD, here.sync.done, &event) == 0, "epoll_ctl");
    meet_peers(port);
    here.listener = listen_at(port + 10 + here.self);
    event.data.ptr = NULL;
    floor_check(epoll_ctl(here.epoll, EPOLL_CTL_ADD, here.listener, &event) == 0, "epoll_ctl");
    run();
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * TCP connections that carry messages: what clients and links have in common. A set of them is
 * found by id, read with one read per turn and connection, and flushed with one write per turn
 * and connection, except for large messages; EV_WRITE is armed only when the socket is full.
 *
 * Nothing is freed while callbacks run: connections that ended are freed by connections_reap, at
 * the end of the turn. */
#pragma once

#include "node/io/net/stream.h"
#include "node/io/net/transfer_queue.h"
#include "proto/base/address.h"

#include <ev.h>

enum connection_state {
    CONNECTION_DIALLING = 1, /* nothing can be sent yet */
    CONNECTION_OPEN,
    CONNECTION_FLUSHING, /* closes as soon as what is queued is gone; reads nothing */
    /* All is sent and the socket is half-closed. Input is discarded until the peer closes. */
    CONNECTION_LINGERING,
    CONNECTION_ENDED,
};

/* The most that is encrypted at a time. More would only wait for the socket. */
enum { SEAL_SIZE = 256 << 10 };

struct connections;

struct connection {
    struct connections *set;
    uint64_t id; /* generation and slot: never 0, never used again */
    int fd;
    enum connection_state state;
    bool paused;  /* the core has paused reading */
    bool held;    /* the owner has paused reading while another thread works */
    bool opening; /* set by the owner: in a handshake, so little is read at a time */
    /* The type's functions encrypt the traffic. The owner may clear this at the start. */
    bool sealed;
    bool choked;               /* reading stops until the peer takes its answers */
    bool reads_on;             /* never choked, because it waits for the peer's answers */
    bool finished;             /* the peer sends no more, and may still read */
    bool dirty;                /* is in the set's list `dirty`, to be flushed */
    bool resumed;              /* is in `resumed`: its buffered input is to be handed on */
    bool late;                 /* its input waits for a later turn */
    bool stranger;             /* set by the owner: unauthenticated, so it is ended first */
    bool taking;               /* the socket has taken some output since the last sweep */
    bool stalled;              /* the socket took no output between the last two sweeps */
    uint64_t partial_since_ms; /* when the message that is incomplete began; 0: none is */
    uint64_t closing_since_ms;
    struct address address;
    struct input input;
    struct output content; /* queued plain text that `seal` has not encrypted yet */
    struct output output;  /* bytes that are ready for the socket */
    size_t promised;       /* bytes that are coming, but wait for the disk */
    size_t counted;        /* the sum of those three, as counted in the set's `unsent` */
    size_t kept;           /* the size of the input buffer, as counted in the set's `kept` */
    size_t granted;        /* the size of its grant, as counted in the set's `granted` */
    size_t progress_size;  /* with a grant: what `input` kept at `progress_ms` */
    uint64_t progress_ms;
    ssize_t send_result; /* of the last send: bytes, or -errno */
    ev_io reader, writer;
};

/* The limits and callbacks that a set's connections share. The callbacks run outside node_step, or
 * while effects are carried out. */
struct connection_type {
    const char *name; /* in the log */
    size_t size;      /* of the struct that embeds the connection as its first member */
    measure_function *measure;
    /* Reading pauses while more bytes than this are unsent. 0: it never pauses. */
    size_t output_pause;
    size_t output_max; /* A connection with more unsent bytes than this is ended. */
    void (*on_dialled)(struct connection *connection);
    /* A type that encrypts sets both of these. on_bytes decrypts the bytes that arrived, and passes
     * the result to connection_receive. `seal` encrypts `content`, and appends the result to
     * `wire`. */
    void (*on_bytes)(struct connection *connection, struct bytes arrived);
    void (*seal)(struct connection *connection, struct bytes content, struct buffer *wire);
    /* Appends the end-of-stream marker, unless it has done so already. May be NULL. */
    void (*seal_end)(struct connection *connection, struct buffer *wire);
    void (*on_message)(struct connection *connection, struct bytes message);
    void (*on_refused)(struct connection *connection, const char *why);
    /* The peer has half-closed. The owner closes the connection when all is answered. NULL: the end
     * of the input ends the connection. */
    void (*on_finished)(struct connection *connection);
    void (*on_ended)(struct connection *connection, int error); /* 0: the peer closed */
};

struct id_list {
    uint64_t *at;
    unsigned count, capacity;
};

/* Since the start. */
struct traffic {
    uint64_t opened, received_bytes, sent_bytes, sends;
};

/* Fields are private, but for `count`, `traffic` and `slots`. */
struct connections {
    struct traffic traffic;
    const struct connection_type *type;
    struct ev_loop *loop;
    struct transfer_queue *transfers;
    void *owner; /* for the type's functions */
    unsigned count;
    /* Bytes that wait for the peers of all connections, or for the disk. Past half of the bound, a
     * connection is read only while it has little unsent output. Past the bound, the connection
     * with the most is ended. */
    size_t unsent, unsent_max; /* unsent_max 0: no bound */
    /* the part of `unsent` that stalled connections held at the last sweep */
    size_t stalled;
    /* One message that is larger than half of the bound is exempt from it, as long as its peer
     * keeps reading. */
    uint64_t oversized_id;
    size_t oversized;
    /* Bytes of messages that are not complete. Past the bound, the connection that has held the
     * most for longest is ended, strangers first. */
    size_t kept, kept_max; /* kept_max 0: no bound */
    /* While `kept` is high or `intake` low, a large message is read only with a grant of its size.
     */
    size_t granted, granted_max; /* granted_max 0: no message needs a grant */
    uint64_t intake;             /* set by the owner: its room for large messages, in bytes */
    struct id_list waiting;      /* connections that wait for a grant; they are `late` */
    uint64_t grants, grants_checked_ms;
    /* How often the time for which a connection with a grant may be silent has been halved. */
    unsigned halvings;
    /* The capacity that the empty buffers of all connections may keep together. 0: no bound. */
    size_t spare_max;
    struct connection_slot {
        struct connection *connection; /* NULL: free */
        uint32_t generation;
        uint32_t next_free; /* index + 1; 0: none */
    } * slots;
    uint32_t slot_count, first_free;
    struct id_list dirty, resumed, late, ended;
    uint64_t share_us; /* roughly how long one connection's messages may take in a turn */
    /* How many connections were read in this turn, and in the one before. */
    unsigned readers, readers_before;
    bool curbed; /* set by the owner: read little from each in a turn */
};

void connections_init(struct connections *set, const struct connection_type *type,
                      struct transfer_queue *transfers, void *owner);

/* Takes the descriptor. State CONNECTION_DIALLING calls on_dialled or on_ended later. */
struct connection *connection_new(struct connections *set, int fd, const struct address *address,
                                  enum connection_state state);
struct connection *connection_find(struct connections *set, uint64_t id); /* NULL: ended */

void connection_send(struct connection *connection, struct bytes bytes);
/* Counts bytes that will be sent later as unsent. Nothing else bounds a turn that keeps reading
 * meanwhile. */
void connection_promise(struct connection *connection, size_t size);
void connection_promised(struct connection *connection, size_t size); /* takes the promise back */
void connection_send_frame(struct connection *connection, struct bytes content);
/* Cuts messages off what arrived and hands them on. Only for a type's on_bytes. */
void connection_receive(struct connection *connection, struct bytes content);
/* Returns the buffer for bytes that need no sealing. They leave ahead of any content that is not
 * sealed yet. */
struct buffer *connection_wire(struct connection *connection);
void connection_pause(struct connection *connection);
void connection_resume(struct connection *connection);
void connection_hold(struct connection *connection, bool held); /* reads nothing meanwhile */
void connection_close(struct connection *connection);           /* after what is queued */
void connection_end(struct connection *connection, int error);  /* at once; calls on_ended */

/* The other end's address, for the log. */
struct connection_name {
    char text[ADDRESS_TEXT_SIZE];
};
static inline struct connection_name connection_name(const struct connection *connection)
{
    struct connection_name name;

    address_text(&connection->address, name.text);
    return name;
}

/* Call it whenever the size of an incomplete message has changed. It may end any connection, to
 * free memory. Only for connection.c. */
void connection_count_kept(struct connection *connection);
/* The following are internal too. connection.c shares them with grants.c, large_messages.c and
 * unread_answers.c. */
/* Tries to send `bytes` at once. Returns the part that must still be queued. */
struct bytes connection_send_large(struct connection *connection, struct bytes bytes);
void connection_ask_grant(struct connection *connection, bool blocked);
void connection_return_grant(struct connection *connection);
void connection_used_grant(struct connection *connection); /* its message is complete */
void connections_give_grants(struct connections *set);
void connections_limit_unsent(struct connections *set);
void connection_note_oversized(struct connection *connection, size_t size);
void id_list_add(struct id_list *list, uint64_t id);
size_t connection_queued(const struct connection *connection);

/* Whether incomplete messages use so much memory that each connection should be read only a
 * little. */
static inline bool connections_keep_much(const struct connections *set, size_t more)
{
    return set->granted_max > 0 && set->kept + more > set->kept_max / 4;
}

/* Whether many answers wait for peers that do read them. */
static inline bool connections_pile_up(const struct connections *set)
{
    return set->unsent > set->stalled + set->unsent_max / 2;
}

/* Whether the buffer is larger than one connection's share of `spare_max`. */
static inline bool connections_over_spare(const struct connections *set,
                                          const struct buffer *buffer)
{
    return buffer->capacity * set->count > set->spare_max && set->spare_max > 0;
}

static inline void connections_shrink(const struct connections *set, struct buffer *buffer)
{
    if (connections_over_spare(set, buffer) && buffer->size == 0)
        buffer_fini(buffer);
}

/* Only for transfer_queue.c. All but the first may run callbacks. */
void connection_count_unsent(struct connection *connection);
void connection_seal(struct connection *connection);
void connection_after_send(struct connection *connection);
void connection_after_receive(struct connection *connection, const void *data, ssize_t got);

void connections_close_all(struct connections *set);

/* The next three functions end a turn, in this order. The first hands on the buffered input of
 * resumed connections. */
bool connections_hand_on(struct connections *set); /* true: some was handed on */
/* Gives the connections with queued output to the transfer queue. */
void connections_flush(struct connections *set);
/* Frees the connections that have ended. Call it after transfer_queue_send. */
void connections_reap(struct connections *set);
/* True: a connection has used up its share of this turn, so the next turn must not wait. */
bool connections_next_turn(struct connections *set);

/* Every second or so: ends connections that are overdue, and finds those that are stalled. */
void connections_sweep(struct connections *set, uint64_t now);
void connections_fini(struct connections *set);

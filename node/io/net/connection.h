/* SPDX-License-Identifier: Apache-2.0
 *
 * The code that clients' connections and links between nodes share: TCP connections that carry
 * messages. Each connection belongs to a set, in which it is found by its id. The set's *owner* is
 * client_port.c or links.c.
 *
 * In one turn of the loop, each connection gets one read and one write. Only large messages are
 * sent separately. The loop waits for EV_WRITE only while a socket is full.
 *
 * A connection that ends is not freed at once, because a callback may still use it.
 * connections_reap frees it at the end of the turn. */
#pragma once

#include "node/io/net/stream.h"
#include "node/io/net/transfer_queue.h"
#include "proto/base/address.h"

#include <ev.h>

enum connection_state {
    CONNECTION_DIALLING = 1, /* nothing can be sent yet */
    CONNECTION_OPEN,
    CONNECTION_FLUSHING, /* reads nothing, and closes once its queued output is sent */
    /* All output is sent, and the socket is half-closed. Input is discarded until the peer
     * closes. */
    CONNECTION_LINGERING,
    CONNECTION_ENDED,
};

/* At most this many bytes are encrypted at a time. The socket could not take more at once. */
enum { SEAL_SIZE = 256 << 10 };

struct connections;

struct connection {
    struct connections *set;
    uint64_t id; /* its index in `slots` and a generation count; never 0, never reused */
    int fd;
    enum connection_state state;
    bool paused;  /* the core has paused reading */
    bool held;    /* the owner has paused reading while another thread works */
    bool opening; /* set by the owner during a handshake, to keep reads small */
    /* The callbacks of the connection's type encrypt its traffic. The owner may clear this flag
     * before any message has passed. */
    bool sealed;
    bool choked;               /* reading is paused until the peer has read its answers */
    bool reads_on;             /* never set `choked`, because it needs the peer's answers */
    bool finished;             /* the peer has half-closed, but may still read */
    bool dirty;                /* is in the set's list `dirty`, to be flushed */
    bool resumed;              /* is in the set's list `resumed`, to have its input processed */
    bool late;                 /* its input waits for a later turn */
    bool stranger;             /* set by the owner while the peer is unauthenticated */
    bool taking;               /* the socket has taken some output since the last sweep */
    bool stalled;              /* the socket took no output between the last two sweeps */
    uint64_t partial_since_ms; /* when the incomplete message began to arrive; 0 if none */
    uint64_t closing_since_ms;
    struct address address;
    struct input input;
    struct output content; /* queued plain text that `seal` has not encrypted yet */
    struct output output;  /* bytes that are ready for the socket */
    size_t promised;       /* the size of the answers that still wait for the disk */
    /* `counted` is this connection's part of the set's `unsent`. It is the sum of `content`,
     * `output` and `promised`. */
    size_t counted;
    size_t kept; /* the size of the input buffer, as counted in the set's `kept` */
    /* `granted` is the memory that is reserved for the large message that is arriving (grants.c),
     * or 0. */
    size_t granted;
    size_t progress_size; /* how much of that message had arrived at `progress_ms` */
    uint64_t progress_ms;
    ssize_t send_result; /* the bytes that the last send took, or -errno */
    ev_io reader, writer;
};

/* The limits and callbacks that a set's connections share. No callback runs inside node_step, but
 * one may run while the core's effects are carried out. */
struct connection_type {
    const char *name; /* names this kind of connection in the log */
    size_t size;      /* the size of the struct whose first member is the connection */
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
    /* Called when the peer has half-closed. The owner must then close the connection once it has
     * sent all answers. If this is NULL, a half-close ends the connection. */
    void (*on_finished)(struct connection *connection);
    /* Called when the connection has ended. `error` is an errno, or 0 after an ordinary close. */
    void (*on_ended)(struct connection *connection, int error);
};

struct id_list {
    uint64_t *at;
    unsigned count, capacity;
};

/* The totals of a set's connections since the node started. */
struct traffic {
    uint64_t opened, received_bytes, sent_bytes, sends;
};

/* A set of connections. Its fields are private, except for `count`, `traffic`, `slots` and those
 * that the owner sets. */
struct connections {
    struct traffic traffic;
    const struct connection_type *type;
    struct ev_loop *loop;
    struct transfer_queue *transfers;
    void *owner; /* the type's callbacks find their own state through this */
    unsigned count;
    /* `unsent` is the output of all connections that waits for a socket or for the disk. Above half
     * of `unsent_max`, a connection is read only while it has little unsent output. Above
     * `unsent_max`, the connection with the most is ended. */
    size_t unsent, unsent_max; /* an `unsent_max` of 0 means no limit */
    /* The part of `unsent` that belonged to stalled connections at the last sweep. */
    size_t stalled;
    /* One message that is larger than half of `unsent_max` does not count against that limit, as
     * long as its peer keeps reading. These are the id of its connection, and its size. */
    uint64_t oversized_id;
    size_t oversized;
    /* `kept` is the memory of all incomplete messages. Above `kept_max`, the connection that has
     * held the most for the longest time is ended. Unauthenticated connections go first. */
    size_t kept, kept_max; /* a `kept_max` of 0 means no limit */
    /* While memory is short, a large message is read only after its whole size has been reserved.
     * Such a reservation is a *grant* (grants.c), and `granted` is the sum of all grants. */
    size_t granted, granted_max; /* with a `granted_max` of 0, no message needs a grant */
    uint64_t intake;        /* set by the owner: how many bytes of large messages the core takes */
    struct id_list waiting; /* connections that wait for a grant; they are `late` */
    uint64_t grants, grants_checked_ms;
    /* A connection loses its grant if it is silent for too long. That time has been halved this
     * many times. */
    unsigned halvings;
    /* The empty buffers of all connections together may keep this much memory. 0 means no limit. */
    size_t spare_max;
    struct connection_slot {
        struct connection *connection; /* NULL: free */
        uint32_t generation;
        uint32_t next_free; /* the index of the next free slot plus 1, or 0 */
    } *slots;
    uint32_t slot_count, first_free;
    struct id_list dirty, resumed, late, ended;
    uint64_t share_us; /* roughly how long one connection's messages may take in a turn */
    /* How many connections were read in this turn, and in the one before. */
    unsigned readers, readers_before;
    bool curbed; /* the owner sets this under overload, to keep all reads small */
};

void connections_init(struct connections *set, const struct connection_type *type,
                      struct transfer_queue *transfers, void *owner);

/* Adds a connection to the set, and takes ownership of `fd`. If `state` is CONNECTION_DIALLING, the
 * callback on_dialled or on_ended later reports whether it could connect. */
struct connection *connection_new(struct connections *set, int fd, const struct address *address,
                                  enum connection_state state);
/* Returns NULL if the connection has ended and been freed. */
struct connection *connection_find(struct connections *set, uint64_t id);

void connection_send(struct connection *connection, struct bytes bytes);
/* Counts an answer that still waits for the disk as unsent output. Otherwise the loop could go on
 * reading requests, and such answers would pile up without a limit. */
void connection_promise(struct connection *connection, size_t size);
/* Undoes connection_promise. Call it just before the answer is sent. */
void connection_release_promise(struct connection *connection, size_t size);
void connection_send_frame(struct connection *connection, struct bytes content);
/* Splits decrypted input into messages, and calls on_message for each. The callback on_bytes calls
 * this. */
void connection_receive(struct connection *connection, struct bytes content);
/* Returns the buffer for bytes that go to the socket as they are, such as those of a handshake.
 * They are sent before any queued content that is not encrypted yet. */
struct buffer *connection_raw_output(struct connection *connection);
void connection_pause(struct connection *connection);
void connection_resume(struct connection *connection);
/* Pauses or resumes reading for the owner, independently of the core's pauses. */
void connection_hold(struct connection *connection, bool held);
/* Closes the connection after its queued output has been sent. */
void connection_close(struct connection *connection);
/* Closes the connection at once, drops its output, and calls on_ended. */
void connection_end(struct connection *connection, int error);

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

/* Updates the set's `kept`. Call it whenever the size of an incomplete message has changed. It may
 * end any connection, to free memory. The owner of the set does not call it. */
void connection_count_kept(struct connection *connection);
/* The following functions are internal too. connection.c shares them with grants.c,
 * large_messages.c and unread_answers.c. */
/* Tries to send `bytes` at once. Returns the part that must still be queued. */
struct bytes connection_send_large(struct connection *connection, struct bytes bytes);
void connection_ask_grant(struct connection *connection, bool blocked);
void connection_return_grant(struct connection *connection);
/* Releases the grant of a connection whose message is complete. */
void connection_complete_grant(struct connection *connection);
void connections_give_grants(struct connections *set);
void connections_limit_unsent(struct connections *set);
void connection_note_oversized(struct connection *connection, size_t size);
void id_list_add(struct id_list *list, uint64_t id);
size_t connection_queued(const struct connection *connection);

/* Returns true if incomplete messages, with `more` bytes added, take over a quarter of their limit.
 * Reads are then kept small, and large messages need a grant. */
static inline bool connections_buffer_much_input(const struct connections *set, size_t more)
{
    return set->granted_max > 0 && set->kept + more > set->kept_max / 4;
}

/* Returns true if unsent output fills over half of its limit, without counting the output for peers
 * that have stopped reading. */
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

/* Only the transfer queue and the connections' own code call these four. All but the first may run
 * the type's callbacks. */
void connection_count_unsent(struct connection *connection);
void connection_seal(struct connection *connection);
void connection_after_send(struct connection *connection);
void connection_after_receive(struct connection *connection, const void *data, ssize_t got);

void connections_close_all(struct connections *set);

/* The loop ends a turn with the next three functions, in this order. The first one processes the
 * buffered input of the connections that were resumed, and returns true if it found a message. */
bool connections_process_resumed(struct connections *set);
/* Gives the connections with queued output to the transfer queue. */
void connections_flush(struct connections *set);
/* Frees the connections that have ended. Call it after transfer_queue_send. */
void connections_reap(struct connections *set);
/* Resumes the connections that had used up their time in this turn, or have just got a grant.
 * Returns true if there are any, and then the loop must not block before its next turn. */
bool connections_next_turn(struct connections *set);

/* Ends the connections that have timed out, marks those whose peers have stopped reading, and frees
 * large empty buffers. The loop calls it twice a second. */
void connections_sweep(struct connections *set, uint64_t now);
void connections_fini(struct connections *set);

/* SPDX-License-Identifier: Apache-2.0
 *
 * TLS on the client port of one loop. The first byte of a connection tells TLS from plain text.
 * Handshakes run on a helper thread, while records are encrypted and decrypted on the loop.
 *
 * - A connection has 10 s to complete its handshake.
 * - At most 256 handshakes are in progress, and fewer when memory is short. Sixteen times as many
 *   may wait in a queue. While that queue is not empty, a client that is silent for a second in its
 *   handshake is closed.
 * - The helper thread gets only a few new handshakes at a time. It gets none whose client has
 *   already disconnected.
 * - TLS connections may use a fixed share of `memory_max`. When that is used up, a new connection
 *   gets the error `overloaded`, unless a connection without a token can be closed instead. */
#pragma once

#include "node/io/loop/feed.h"
#include "node/io/loop/worker.h"
#include "node/io/net/connection.h"
#include "node/io/tls/certificates.h"

#include <sys/queue.h>

enum client_kind {
    CLIENT_PLAIN,
    CLIENT_SILENT,   /* has sent nothing yet */
    CLIENT_UNWANTED, /* sends plain text, although TLS is required */
    CLIENT_WAITING,  /* waits in the queue for its handshake to begin */
    CLIENT_HANDSHAKE,
    CLIENT_TLS,
    CLIENT_SURPLUS, /* has completed its handshake, but exceeds the memory for TLS */
    CLIENT_CLOSING, /* its handshake has failed, or its connection has ended */
    CLIENT_KINDS,
};

/* The TLS state of one client. It is the first member of struct client_connection (client_port.c).
 * If TLS is off, only `connection` and `kind` are used. */
struct tls_client {
    struct connection connection;
    enum client_kind kind;
    uint64_t accepted_ms;
    uint64_t asked_ms; /* when the node last sent its part of the handshake */
    /* The client has got a certificate that may lack its name, and has sent nothing since the
     * handshake. Some clients refuse a certificate by just closing, without an alert. */
    bool may_refuse;
    struct handshake *handshake;
    struct tls_stream *stream; /* NULL until the handshake is complete */
    TAILQ_ENTRY(tls_client) in_waiting;
};

TAILQ_HEAD(tls_clients, tls_client);

/* Only `certificates`, `counts` and `failures` are public. */
struct client_tls {
    struct certificates *certificates; /* owned by the caller; NULL if TLS is off */
    struct connections *set;
    struct feed *feed;
    struct worker worker;
    struct tls_clients waiting; /* oldest first */
    unsigned counts[CLIENT_KINDS];
    unsigned orphans;   /* handshakes on the helper thread whose connections have ended */
    unsigned computing; /* handshakes whose first message the helper thread is processing */
    unsigned handshakes_max, connections_max, turns;
    uint64_t failures;     /* failed handshakes since the start */
    struct buffer content; /* scratch space for decrypted bytes */
    /* The report that the core got last. */
    struct tls_report told;
};

/* Starts the helper thread. Returns 0 or -errno. */
MUST_CHECK int client_tls_init(struct client_tls *tls, struct certificates *certificates,
                               struct connections *set, struct feed *feed);
void client_tls_limit(struct client_tls *tls, const struct buffer_limits *limits);
/* Ends overdue handshakes, and tells the core of a new certificate. Call it twice a second. */
void client_tls_sweep(struct client_tls *tls, uint64_t now_ms);
/* Call it after all connections have ended. */
void client_tls_fini(struct client_tls *tls);

void client_tls_accepted(struct client_tls *tls, struct tls_client *client);
/* Handles bytes that arrive before the TLS handshake is complete. If the connection's first byte
 * does not begin a handshake, the connection becomes a plain one. */
void client_tls_receive_handshake(struct client_tls *tls, struct tls_client *client,
                                  struct bytes arrived);
/* Decrypts the records that have arrived, and passes their content to connection_receive. If
 * `content_size` is not NULL, the content's size is first added to it. */
void client_tls_decrypt(struct client_tls *tls, struct tls_client *client, struct bytes arrived,
                        size_t *content_size);
void client_tls_ended(struct client_tls *tls, struct tls_client *client);

/* These two are the callbacks `seal` and `seal_end` of struct connection_type. */
void client_tls_seal(struct connection *connection, struct bytes content, struct buffer *wire);
void client_tls_seal_end(struct connection *connection, struct buffer *wire);

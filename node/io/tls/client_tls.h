/* SPDX-License-Identifier: Apache-2.0
 *
 * TLS on the client port of one loop. The first byte of a connection tells TLS from plain text.
 * Handshakes run on a helper thread; records are sealed and opened on the loop.
 *
 * - A connection has 10 s to complete its handshake.
 * - At most 256 handshakes are under way, fewer when memory is short. Sixteen times as many wait
 *   for their turn. While any wait, a client that is silent for a second loses its place.
 * - The helper thread gets only a few new handshakes at a time, and none whose client has left.
 * - Connections take their share of `memory_max`. One beyond it gets `overloaded`, unless a
 *   connection without a token can be closed instead. */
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
    CLIENT_WAITING,  /* waits for its turn to shake hands */
    CLIENT_HANDSHAKE,
    CLIENT_TLS,
    CLIENT_SURPLUS, /* has shaken hands, but there is no memory for it to stay */
    CLIENT_CLOSING, /* its handshake has failed, or it has ended */
    CLIENT_KINDS,
};

/* The beginning of a client's struct. Without TLS only `connection` and `kind` are used. */
struct tls_client {
    struct connection connection;
    enum client_kind kind;
    uint64_t accepted_ms;
    uint64_t asked_ms; /* when the node last sent its part of the handshake */
    struct handshake *handshake;
    struct tls_stream *stream; /* NULL until the handshake is complete */
    TAILQ_ENTRY(tls_client) in_waiting;
};

TAILQ_HEAD(tls_clients, tls_client);

/* Fields are private, but for `certificates`, `counts` and `failures`. */
struct client_tls {
    struct certificates *certificates; /* the caller's; NULL: TLS is off */
    struct connections *set;
    struct feed *feed;
    struct worker worker;
    struct tls_clients waiting; /* oldest first */
    unsigned counts[CLIENT_KINDS];
    unsigned orphans;   /* handshakes on the helper thread whose connections have ended */
    unsigned computing; /* first messages on the helper thread */
    unsigned handshakes_max, connections_max, turns;
    uint64_t failures;     /* failed handshakes since the start */
    struct buffer content; /* of the records that are being opened */
    struct tls_report told;
};

/* Starts the helper thread. 0 or -errno. */
MUST_CHECK int client_tls_init(struct client_tls *tls, struct certificates *certificates,
                               struct connections *set, struct feed *feed);
void client_tls_limit(struct client_tls *tls, const struct buffer_limits *limits);
/* Ends overdue handshakes, and tells the core of a new certificate. Call it twice a second. */
void client_tls_sweep(struct client_tls *tls, uint64_t now_ms);
void client_tls_fini(struct client_tls *tls); /* after all connections have ended */

void client_tls_accepted(struct client_tls *tls, struct tls_client *client);
/* Takes the bytes of a connection that has no stream yet. */
void client_tls_greet(struct client_tls *tls, struct tls_client *client, struct bytes arrived);
/* Decrypts the records and hands on their content. Before that, it adds the content's size to
 * `*content_size`, unless that pointer is NULL. */
void client_tls_open(struct client_tls *tls, struct tls_client *client, struct bytes arrived,
                     size_t *content_size);
void client_tls_ended(struct client_tls *tls, struct tls_client *client);

/* For struct connection_type. */
void client_tls_seal(struct connection *connection, struct bytes content, struct buffer *wire);
void client_tls_seal_end(struct connection *connection, struct buffer *wire);

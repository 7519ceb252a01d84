/* SPDX-License-Identifier: Apache-2.0
 *
 * Holds the node's TLS certificate, its private key, and the authorities that sign the clients'
 * certificates. The control's thread reads their files at the start, on a reload, and whenever one
 * of them has changed. If the new files are unusable by the rules of proto/io/tls.h, the old ones
 * stay in use. Any thread may use the certificate. */
#pragma once

#include "node/node.h"
#include "proto/io/tls.h"

#include <pthread.h>

#include <ev.h>

/* Only `config` is public. */
struct certificates {
    const struct node_config *config; /* owned by the caller */
    ev_timer watch;
    pthread_mutex_t mutex; /* protects the fields below */
    struct tls_served served;
    bool wanted;                     /* TLS is required, or a client has tried it */
    char lacked_name[TLS_NAME_SIZE]; /* as in struct tls_report */
    int64_t refused_s;               /* when a client last refused this certificate; 0: never */
    unsigned key_mode;               /* as in struct tls_report */
};

/* Reads the files. On failure it returns NODE_E_CONFIG, with a message in `ret_error`. Call
 * certificates_fini even after a failure. */
MUST_CHECK int certificates_init(struct certificates *certificates,
                                 const struct node_config *config,
                                 char ret_error[static NODE_ERROR_SIZE]);
/* Logs which certificate is in use, and begins to check its files for changes twice a second. */
void certificates_start(struct certificates *certificates, struct ev_loop *loop);
void certificates_stop(struct certificates *certificates, struct ev_loop *loop);
/* Reads the files again, and logs the result. On failure it returns NODE_E_CONFIG, with a message
 * in `ret_error`. */
MUST_CHECK int certificates_reload(struct certificates *certificates,
                                   char ret_error[static NODE_ERROR_SIZE]);

/* Begins the server's side of a TLS connection, with the current certificate. With `anonymous`, the
 * client need not show a certificate. Returns NULL if there is no memory. */
struct tls_stream *certificates_accept(struct certificates *certificates, bool anonymous);
/* Records the name or address under which a client has reached this node, so that later
 * certificates can be checked for it. Call it after the handshake on the socket `fd`. */
void certificates_note_used_name(struct certificates *certificates, const struct tls_stream *stream,
                                 int fd);
/* Whether the certificate lacks an advertised name, and this client may be looking for that. A
 * client that dials an IP address does not say which name it expects, and nor do health checks. So
 * it counts only if it has sent an alert, or if the certificate lacks an address. */
bool certificates_may_be_refused(struct certificates *certificates,
                                 const struct tls_stream *stream);
void certificates_note_refusal(struct certificates *certificates);
/* Fills in the report's fields about the certificate. It leaves those about connections alone. */
void certificates_report(struct certificates *certificates, struct tls_report *report);
void certificates_metrics_text(struct certificates *certificates, struct buffer *text);

/* It is safe to call this on a zeroed struct. */
void certificates_fini(struct certificates *certificates);

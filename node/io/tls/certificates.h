/* SPDX-License-Identifier: Apache-2.0
 *
 * The node's certificate, its key and the clients' authorities. The control's thread reads the
 * files: at the start, on a reload, and when one of them has changed. Unusable files leave the old
 * ones in use. Any thread may ask for the result.
 * proto/io/tls.h says which files count as unusable. */
#pragma once

#include "node/node.h"
#include "proto/io/tls.h"

#include <pthread.h>

#include <ev.h>

/* Fields are private, but for `config`. */
struct certificates {
    const struct node_config *config; /* the caller's */
    ev_timer watch;
    pthread_mutex_t mutex; /* guards what follows */
    struct tls_served served;
    bool wanted; /* TLS is required, or a client has tried it */
};

/* Reads the files. Not 0: `ret_error` is a sentence. certificates_fini is due either way. */
MUST_CHECK int certificates_init(struct certificates *certificates,
                                 const struct node_config *config,
                                 char ret_error[static NODE_ERROR_SIZE]);
/* Logs what is in use, and looks at the files twice a second from now on. */
void certificates_start(struct certificates *certificates, struct ev_loop *loop);
void certificates_stop(struct certificates *certificates, struct ev_loop *loop);
/* Reads the files again, and logs the result. Not 0: `ret_error` is a sentence. */
MUST_CHECK int certificates_reload(struct certificates *certificates,
                                   char ret_error[static NODE_ERROR_SIZE]);

/* As tls_accept, with the newest certificate. */
struct tls_stream *certificates_accept(struct certificates *certificates, bool anonymous);
/* As tls_names_note. */
void certificates_reached(struct certificates *certificates, const struct tls_stream *stream,
                          int fd);
/* Fills in all but the connections and their memory. */
void certificates_report(struct certificates *certificates, struct tls_report *report);
void certificates_metrics_text(struct certificates *certificates, struct buffer *text);

void certificates_fini(struct certificates *certificates); /* may be all zeroes */

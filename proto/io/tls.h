/* SPDX-License-Identifier: Apache-2.0
 *
 * TLS 1.3 and 1.2 for the client port, the admin port and libshoal. This folder is the only one
 * that knows OpenSSL's TLS. It has no sockets: the caller passes the bytes that arrived, and sends
 * those that are appended to `wire`.
 *
 * Any thread may use a context. A stream is used by one thread at a time. */
#pragma once

#include "proto/base/bytes.h"

enum {
    TLS_ERROR_SIZE = 512,
    TLS_RECORD_SIZE = 16 << 10, /* the most content in one record */
};

enum tls_outcome {
    TLS_E_MORE = 1, /* the handshake needs more bytes from the peer */
    TLS_E_CLOSED,   /* the peer sends no more */
    TLS_E_FAILED,
};

/* Whether the first bytes of a connection are TLS. Neither MessagePack-RPC nor HTTP begins so. */
static inline bool tls_begins(struct bytes first)
{
    return first.size > 0 && first.data[0] == 0x16;
}

/* Paths of PEM files; NULL or "": none. */
struct tls_files {
    const char *certificate; /* followed by its chain */
    const char *key;         /* none: it is in the certificate's file */
    /* The authorities of the peers. Without it, a client trusts those of the system, and a server
     * asks for no certificate. */
    const char *ca;
};

struct tls_context;

/* Reads the files. NULL: `ret_error` has a sentence that names the file and the cause. */
struct tls_context *tls_context_new(const struct tls_files *files, bool server,
                                    char ret_error[static TLS_ERROR_SIZE]);
/* Adds a reference. Each stream holds one too. */
struct tls_context *tls_context_keep(struct tls_context *context);
void tls_context_drop(struct tls_context *context); /* may be NULL */

/* The time in which the context's own certificate is valid, in Unix seconds. */
struct tls_validity {
    int64_t from_s, until_s;
};
struct tls_validity tls_context_validity(const struct tls_context *context);
/* Whether that certificate is made out to this host name or IP address. */
bool tls_context_covers(const struct tls_context *context, const char *host);

struct tls_stream;

/* Both return NULL if there is no memory. With `anonymous`, the handshake also succeeds for a
 * client that shows no certificate. A client accepts only a certificate for `host`, a name or an IP
 * address. */
struct tls_stream *tls_accept(struct tls_context *context, bool anonymous);
struct tls_stream *tls_connect(struct tls_context *context, const char *host);
void tls_free(struct tls_stream *stream); /* may be NULL; sends nothing */

/* Continues the handshake, which can take milliseconds. 0: it is complete, and the rest of
 * *arrived is for tls_open. */
MUST_CHECK int tls_handshake(struct tls_stream *stream, struct bytes *arrived, struct buffer *wire);
/* Takes all that arrived, and appends the content of the records that are complete. */
MUST_CHECK int tls_open(struct tls_stream *stream, struct bytes arrived, struct buffer *content,
                        struct buffer *wire);
MUST_CHECK int tls_seal(struct tls_stream *stream, struct bytes content, struct buffer *wire);
/* Tells the peer that nothing follows. Does nothing a second time, or after a failure. */
void tls_close(struct tls_stream *stream, struct buffer *wire);

/* Whether the context names authorities, and the client has shown no certificate. */
bool tls_is_anonymous(const struct tls_stream *stream);
/* After TLS_E_FAILED: a phrase whose subject is the peer, as "has a certificate that has expired".
 */
const char *tls_failure(const struct tls_stream *stream);
bool tls_bad_certificate(const struct tls_stream *stream); /* that failure is a certificate's */

/* SPDX-License-Identifier: Apache-2.0
 *
 * libshoal's side of TLS: the settings of a handle, and the state of one connection. */
#pragma once

#include "proto/client/shoal.h"
#include "proto/io/tls.h"
#include "proto/wire/rpc.h"

/* All zeroes is a handle without TLS. */
struct secure {
    struct tls_context *context;
    char *certificate_file, *key_file, *ca_file; /* absolute; NULL: none */
    uint64_t read_as; /* the tls_files_stamp of the files from which `context` was made */
    bool read_once;   /* a file is a pipe or the like, so the files cannot be read again */
    char unusable[TLS_ERROR_SIZE]; /* why the changed files are not in use, or "" */
    char *server_name;     /* the name that certificates must have; NULL: each node's host name */
    struct buffer content; /* the plaintext of the latest records */
};

/* All zeroes is a connection without TLS. */
struct secure_link {
    struct tls_stream *stream;
    bool shaking;       /* the handshake is under way */
    struct buffer wire; /* TLS records that wait to be sent */
    char *failure;      /* replaces the stream's message, if not NULL */
};

/* Returns 0, or SHOAL_E_TLS with the reason in `ret_error`. */
MUST_CHECK int secure_init(struct secure *secure, const struct shoal_tls *settings,
                           char ret_error[static SHOAL_ERROR_SIZE]);
void secure_fini(struct secure *secure);

/* secure_begin begins the handshake with the node at "host:port", after reloading the certificate
 * files if they have changed. secure_receive decrypts the bytes that have arrived into
 * `secure->content`, and leaves them there even if it then fails. Both return NULL, or a phrase
 * that says why the connection must end. The phrase lives as long as the link. */
const char *secure_begin(struct secure *secure, struct secure_link *link, const char *address);
const char *secure_receive(struct secure *secure, struct secure_link *link, struct bytes arrived);
/* Returns the reason for a link's failure, or REASON_NONE if TLS was not the cause. */
enum rpc_reason secure_cause(const struct secure_link *link);
void secure_link_fini(struct secure_link *link);

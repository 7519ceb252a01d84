/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

#include "proto/io/tls.h"

#include <openssl/ssl.h>

struct tls_context {
    SSL_CTX *ssl;
    BIO_METHOD *buffers; /* here, because libshoal has no global state */
    unsigned references; /* atomic */
};

/* Connects OpenSSL to the buffers of a stream. NULL: there is no memory. */
BIO_METHOD *tls_buffers_new(void);

bool tls_authority_is_unknown(long result); /* of a verification */

/* The host name that the client has asked for; NULL: none, as for an IP address. */
const char *tls_asked_name(const struct tls_stream *stream);

/* OpenSSL's words for its last error. Clears its errors. */
const char *tls_take_reason(void);

/* Drops the names that a certificate lacks which is taken nevertheless. */
void tls_names_forget(struct tls_names *names, const struct tls_context *context);
/* Whether the certificate has them all. If not, `ret_error` is a sentence. */
bool tls_names_kept(const struct tls_names *names, const struct tls_context *renewed,
                    const struct tls_files *files, char ret_error[static TLS_ERROR_SIZE]);
/* False, with a sentence: the new chain seems to lack an intermediate authority. */
bool tls_chain_kept(const struct tls_context *old, const struct tls_offer *renewed,
                    const struct tls_files *files, char ret_error[static TLS_ERROR_SIZE]);

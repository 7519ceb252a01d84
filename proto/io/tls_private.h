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

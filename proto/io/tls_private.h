/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

#include "proto/io/tls.h"

#include <openssl/ssl.h>

struct tls_context {
    SSL_CTX *ssl;
    /* From tls_buffers_new. Each context has its own, because libshoal has no global state. */
    BIO_METHOD *buffers;
    unsigned references; /* atomic */
};

/* Connects OpenSSL to the buffers of a stream. NULL: there is no memory. */
BIO_METHOD *tls_buffers_new(void);

/* Whether this result of an X.509 verification means that the issuer is not trusted or not
 * found. */
bool tls_authority_is_unknown(long result);

/* Returns the text of OpenSSL's last error, and clears its error queue. */
const char *tls_take_reason(void);

/* Removes the names that the certificate in `context` does not cover. Called when a new certificate
 * comes into use. */
void tls_names_forget(struct tls_names *names, const struct tls_context *context);
/* Whether the renewed certificate covers all of `names`. If not, `ret_error` says which one it
 * lacks. */
bool tls_names_kept(const struct tls_names *names, const struct tls_context *renewed,
                    const struct tls_files *files, char ret_error[static TLS_ERROR_SIZE]);
/* Returns false if the renewed chain seems to lack an intermediate authority. `ret_error` then
 * names it. */
bool tls_chain_kept(const struct tls_context *old, const struct tls_offer *renewed,
                    const struct tls_files *files, char ret_error[static TLS_ERROR_SIZE]);

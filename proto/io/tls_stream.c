/* SPDX-License-Identifier: Apache-2.0
 *
 * One TLS connection, and its failures in words. */
#include "proto/base/memory.h"
#include "proto/io/tls_private.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>

enum { HOST_SIZE = 256, FAILURE_SIZE = 256 };

struct tls_stream {
    SSL *ssl;
    struct tls_context *context;
    struct bytes arrived; /* during a call: what OpenSSL has not read yet */
    struct buffer *wire;  /* where output goes during a call */
    bool starved;         /* in this call OpenSSL wanted more than has arrived */
    bool closed;
    bool bad_certificate;       /* a certificate has caused `failure` */
    char host[HOST_SIZE];       /* the name that the server's certificate must have */
    char failure[FAILURE_SIZE]; /* "": none */
};

static int buffers_read(BIO *bio, char *to, size_t size, size_t *ret_size)
{
    struct tls_stream *stream = BIO_get_data(bio);

    *ret_size = MIN(size, stream->arrived.size);
    stream->starved = *ret_size == 0;
    if (stream->starved) {
        BIO_set_retry_read(bio);
        return 0;
    }
    memcpy(to, stream->arrived.data, *ret_size);
    stream->arrived = bytes_of(stream->arrived.data + *ret_size, stream->arrived.size - *ret_size);
    return 1;
}

static int buffers_write(BIO *bio, const char *from, size_t size, size_t *ret_size)
{
    struct tls_stream *stream = BIO_get_data(bio);

    buffer_append(stream->wire, from, size);
    *ret_size = size;
    return 1;
}

static long buffers_control(BIO *, int command, long, void *)
{
    return command == BIO_CTRL_FLUSH;
}

BIO_METHOD *tls_buffers_new(void)
{
    BIO_METHOD *method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "shoal");

    if (method) {
        (void)BIO_meth_set_read_ex(method, buffers_read);
        (void)BIO_meth_set_write_ex(method, buffers_write);
        (void)BIO_meth_set_ctrl(method, buffers_control);
    }
    return method;
}

static struct tls_stream *stream_new(struct tls_context *context)
{
    struct tls_stream *stream = mem_alloc(sizeof(*stream));
    BIO *bio;

    stream->context = tls_context_keep(context);
    stream->ssl = SSL_new(context->ssl);
    bio = stream->ssl ? BIO_new(context->buffers) : NULL;
    if (!bio) {
        tls_free(stream);
        return NULL;
    }
    BIO_set_data(bio, stream);
    BIO_set_init(bio, 1);
    SSL_set_bio(stream->ssl, bio, bio);
    return stream;
}

struct tls_stream *tls_accept(struct tls_context *context, bool anonymous)
{
    struct tls_stream *stream = stream_new(context);

    if (!stream)
        return NULL;
    SSL_set_accept_state(stream->ssl);
    if (anonymous)
        SSL_set_verify(stream->ssl, SSL_get_verify_mode(stream->ssl) & SSL_VERIFY_PEER, NULL);
    return stream;
}

/* Makes OpenSSL check the server's certificate against `stream->host`. It refuses an empty name,
 * which would switch the check off, and a leading dot, which would match every subdomain. */
static bool expect_host(struct tls_stream *stream)
{
    char *host = stream->host;
    size_t size;

    if (strchr(host, ':'))
        host[strcspn(host, "%")] = '\0'; /* the zone of an IPv6 address */
    size = strlen(host);
    if (size > 0 && host[size - 1] == '.')
        host[size - 1] = '\0';
    if (host[0] == '\0' || host[0] == '.')
        return false;
    if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(stream->ssl), host) == 1)
        return true;
    SSL_set_hostflags(stream->ssl, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    return SSL_set1_host(stream->ssl, host) == 1 &&
           SSL_set_tlsext_host_name(stream->ssl, host) == 1;
}

struct tls_stream *tls_connect(struct tls_context *context, const char *host)
{
    struct tls_stream *stream = stream_new(context);

    if (!stream)
        return NULL;
    SSL_set_connect_state(stream->ssl);
    (void)snprintf(stream->host, sizeof(stream->host), "%s", host);
    if (strlen(host) >= sizeof(stream->host) || !expect_host(stream)) {
        (void)snprintf(stream->failure, FAILURE_SIZE, "has a name that no certificate can have");
        stream->bad_certificate = true;
    }
    return stream;
}

void tls_free(struct tls_stream *stream)
{
    if (!stream)
        return;
    SSL_free(stream->ssl);
    tls_context_drop(stream->context);
    mem_free(stream);
}

/* --- failures --- */

bool tls_authority_is_unknown(long result)
{
    return result == X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT ||
           result == X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN ||
           result == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT ||
           result == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY ||
           result == X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE;
}

static const char *certificate_fault(long result)
{
    if (tls_authority_is_unknown(result)) {
        return "has a certificate from an unknown authority: no CA file was given for it, or the "
               "chain is incomplete";
    }
    switch (result) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return "has a certificate that has expired, or whose authority has";
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return "has a certificate that is not valid yet: compare the clocks";
    case X509_V_ERR_INVALID_PURPOSE:
        return "has a certificate for another purpose: check its extended key usage";
    default:
        return NULL;
    }
}

static const char *protocol_fault(int reason)
{
    switch (reason) {
    case SSL_R_WRONG_VERSION_NUMBER:
    case SSL_R_PACKET_LENGTH_TOO_LONG:
        return "does not use TLS: it sent plain text";
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_TLSV1_ALERT_PROTOCOL_VERSION:
        return "supports neither TLS 1.3 nor TLS 1.2";
    default:
        return NULL;
    }
}

static const char *client_certificate_fault(int reason)
{
    switch (reason) {
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
        return "showed no client certificate";
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
        return "requires a client certificate";
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
        return "refused our certificate: it is from an unknown authority";
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
        return "refused our certificate: it has expired";
    case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
        return "refused our certificate: it is for another purpose";
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
        return "refused our certificate: check its dates, names and authority";
    default:
        return NULL;
    }
}

static int fail(struct tls_stream *stream)
{
    const long result = SSL_get_verify_result(stream->ssl);
    const int code = ERR_GET_REASON(ERR_peek_last_error());
    const char *known =
        result == X509_V_OK ? client_certificate_fault(code) : certificate_fault(result);
    const char *reason = tls_take_reason();
    char *failure = stream->failure;

    stream->bad_certificate = known || result != X509_V_OK;
    if (!stream->bad_certificate)
        known = protocol_fault(code);
    if (known) {
        (void)snprintf(failure, FAILURE_SIZE, "%s", known);
    } else if (result == X509_V_ERR_HOSTNAME_MISMATCH || result == X509_V_ERR_IP_ADDRESS_MISMATCH) {
        (void)snprintf(failure, FAILURE_SIZE, "has a certificate for another name than %.200s",
                       stream->host);
    } else if (result != X509_V_OK) {
        (void)snprintf(failure, FAILURE_SIZE, "has an unusable certificate: %s",
                       X509_verify_cert_error_string(result));
    } else {
        (void)snprintf(failure, FAILURE_SIZE, "failed in TLS: %s", reason);
    }
    return TLS_E_FAILED;
}

const char *tls_failure(const struct tls_stream *stream)
{
    return stream->failure;
}

bool tls_bad_certificate(const struct tls_stream *stream)
{
    return stream->bad_certificate;
}

/* --- bytes --- */

/* Clears errors that other users of OpenSSL have left on this thread, so that they are not blamed
 * on this stream. It checks first, because that is much cheaper than clearing. */
static void forget_errors(void)
{
    if (ERR_peek_error())
        ERR_clear_error();
}

/* False: the stream has failed before. */
static bool begin_call(struct tls_stream *stream, struct bytes arrived, struct buffer *wire)
{
    stream->arrived = arrived;
    stream->wire = wire;
    stream->starved = false;
    return stream->failure[0] == '\0';
}

int tls_handshake(struct tls_stream *stream, struct bytes *arrived, struct buffer *wire)
{
    int r;

    if (!begin_call(stream, *arrived, wire))
        return TLS_E_FAILED;
    forget_errors();
    r = SSL_do_handshake(stream->ssl);
    *arrived = stream->arrived;
    if (r == 1)
        return 0;
    return stream->starved ? TLS_E_MORE : fail(stream);
}

/* No decrypted data stays inside OpenSSL, because it does not read ahead, and each SSL_read_ex gets
 * room for a whole record. */
int tls_open(struct tls_stream *stream, struct bytes arrived, struct buffer *content,
             struct buffer *wire)
{
    if (!begin_call(stream, arrived, wire))
        return TLS_E_FAILED;
    while (stream->arrived.size > 0) {
        size_t size = 0;

        buffer_reserve(content, TLS_RECORD_SIZE);
        forget_errors();
        if (SSL_read_ex(stream->ssl, content->data + content->size, TLS_RECORD_SIZE, &size) == 1)
            content->size += size;
        else if (SSL_get_error(stream->ssl, 0) == SSL_ERROR_ZERO_RETURN)
            return TLS_E_CLOSED;
        else if (!stream->starved)
            return fail(stream);
    }
    return 0;
}

int tls_seal(struct tls_stream *stream, struct bytes content, struct buffer *wire)
{
    size_t size = 0;

    if (!begin_call(stream, bytes_of(NULL, 0), wire))
        return TLS_E_FAILED;
    forget_errors();
    return SSL_write_ex(stream->ssl, content.data, content.size, &size) == 1 ? 0 : fail(stream);
}

void tls_close(struct tls_stream *stream, struct buffer *wire)
{
    if (stream->closed || !begin_call(stream, bytes_of(NULL, 0), wire))
        return;
    stream->closed = true;
    if (SSL_shutdown(stream->ssl) < 0)
        ERR_clear_error();
}

const char *tls_asked_name(const struct tls_stream *stream)
{
    return SSL_get_servername(stream->ssl, TLSEXT_NAMETYPE_host_name);
}

bool tls_is_anonymous(const struct tls_stream *stream)
{
    return SSL_get_verify_mode(stream->ssl) != SSL_VERIFY_NONE &&
           !SSL_get0_peer_certificate(stream->ssl);
}

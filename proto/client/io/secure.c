/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/io/secure.h"

#include "proto/base/memory.h"
#include "proto/client/io/socket.h"

static_assert((int)TLS_ERROR_SIZE <= (int)SHOAL_ERROR_SIZE, "an error is passed on whole");

int secure_init(struct secure *secure, const struct shoal_tls *settings,
                char ret_error[static SHOAL_ERROR_SIZE])
{
    const struct tls_files files = {settings->certificate_file, settings->key_file,
                                    settings->ca_file};

    *secure = (struct secure){.context = tls_context_new(&files, false, ret_error)};
    if (!secure->context)
        return SHOAL_E_TLS;
    if (settings->server_name && *settings->server_name)
        secure->server_name = mem_string(settings->server_name);
    return 0;
}

void secure_fini(struct secure *secure)
{
    tls_context_drop(secure->context);
    mem_free(secure->server_name);
    buffer_fini(&secure->content);
}

const char *secure_begin(struct secure *secure, struct secure_link *link, const char *address)
{
    char host[SHOAL_NODE_SIZE];
    const char *port;

    socket_split(address, host, &port);
    link->stream = tls_connect(secure->context, secure->server_name ? secure->server_name : host);
    link->shaking = true;
    if (!link->stream)
        return "could not be connected: out of memory";
    return secure_receive(secure, link, bytes_of(NULL, 0));
}

const char *secure_receive(struct secure *secure, struct secure_link *link, struct bytes arrived)
{
    int r = link->shaking ? tls_handshake(link->stream, &arrived, &link->wire) : 0;

    buffer_clear(&secure->content);
    if (r == 0) {
        link->shaking = false;
        r = tls_open(link->stream, arrived, &secure->content, &link->wire);
    }
    if (r == TLS_E_FAILED)
        return tls_failure(link->stream);
    return r == TLS_E_CLOSED ? "closed the connection" : NULL;
}

enum rpc_reason secure_cause(const struct secure_link *link)
{
    if (!link->stream)
        return REASON_NONE;
    if (tls_bad_certificate(link->stream))
        return REASON_CERTIFICATE;
    return link->shaking || tls_failure(link->stream)[0] ? REASON_TLS : REASON_NONE;
}

void secure_link_fini(struct secure_link *link)
{
    tls_free(TAKE(link->stream));
    buffer_fini(&link->wire);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The gateway's certificate. It is renewed by the same rules as a node's (proto/io/tls_served.c),
 * but a gateway keeps no data, so it does not start with one that clients would refuse. */
#include "proto/gateway/io/server.h"

#include <time.h>

static bool load(struct server *server, bool quiet)
{
    struct tls_served *served = &server->certificate;
    const bool renews = served->context;
    char error[TLS_ERROR_SIZE], address[TLS_NAME_SIZE];
    const struct tls_offer offer = tls_served_read(served, error);
    bool is_news;

    server->gateway.certificate_unusable =
        !tls_served_renew(served, offer, time(NULL), error, &is_news);
    if (server->gateway.certificate_unusable) {
        if (!quiet || is_news)
            server_log("%s%s", error, renews ? "; the old certificate stays in use" : "");
        return false;
    }
    server->gateway.certificate_until_s = (uint64_t)served->verdict.ends_first.until_s;
    if (renews)
        server_log("the certificate was read again");
    if (tls_context_misnames(served->context, address))
        server_log("the certificate has %s as a name: " TLS_ADDRESS_HINT, address);
    return true;
}

bool certificate_load(struct server *server)
{
    const struct gateway_settings *settings = &server->settings;

    server->certificate.files = (struct tls_files){settings->certificate_file, settings->key_file,
                                                   settings->client_ca_file};
    return load(server, false);
}

void certificate_watch(struct server *server)
{
    const enum tls_due due = tls_served_watch(&server->certificate, time(NULL));

    if (due != TLS_DUE_NOT)
        (void)load(server, due == TLS_DUE_AGAIN);
}

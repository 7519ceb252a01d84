/* SPDX-License-Identifier: Apache-2.0
 *
 * The gateway's certificate. Like a node's, it is read again when its files change. */
#include "proto/gateway/io/server.h"

#include <time.h>

static struct tls_files files_of(const struct gateway_settings *settings)
{
    return (struct tls_files){settings->certificate_file, settings->key_file,
                              settings->client_ca_file};
}

static struct tls_context *read_files(struct server *server, char error[static TLS_ERROR_SIZE])
{
    const struct tls_files files = files_of(&server->settings);
    const int64_t now_s = time(NULL);
    /* Once clients refuse the certificate in use, one that serves some of them is better. */
    const bool expired = now_s >= (int64_t)server->gateway.certificate_until_s;
    struct tls_context *context;
    struct tls_verdict verdict;
    const char *odd;
    bool holds;

    server->read_as = server->seen_as = tls_files_stamp(&files, true, &odd);
    if (odd) {
        (void)snprintf(error, TLS_ERROR_SIZE, "%s is not a regular file", odd);
        return NULL;
    }
    context = tls_context_new(&files, true, error);
    if (!context)
        return NULL;
    verdict = tls_context_judge(context);
    holds = tls_verdict_holds(&verdict, &files, now_s, error);
    if (holds && (expired || tls_names_kept(&server->names, context, &files, error))) {
        server->gateway.certificate_until_s = (uint64_t)verdict.ends_first.until_s;
        tls_names_forget(&server->names, context);
        return context;
    }
    if (holds || now_s < verdict.begins_last.from_s)
        server->read_as = 0; /* its time will come */
    tls_context_drop(context);
    return NULL;
}

bool certificate_load(struct server *server)
{
    const bool repeats = server->gateway.certificate_unusable && server->read_as == 0;
    char error[TLS_ERROR_SIZE];
    struct tls_context *context = read_files(server, error);

    server->gateway.certificate_unusable = !context;
    if (!context) {
        if (!repeats)
            server_log("%s%s", error, server->tls ? "; the old certificate stays in use" : "");
        return false;
    }
    if (server->tls)
        server_log("the certificate was read again");
    tls_context_drop(server->tls);
    server->tls = context;
    return true;
}

/* Certificate and key are replaced one after the other, so it waits until the files are at rest. */
void certificate_watch(struct server *server)
{
    const struct tls_files files = files_of(&server->settings);
    const uint64_t before = server->seen_as;
    const char *odd;

    server->seen_as = tls_files_stamp(&files, true, &odd);
    if (server->seen_as == before && server->seen_as != server->read_as)
        certificate_load(server);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The gateway's certificate. Like a node's, it is read again when its files change. */
#include "proto/base/hash.h"
#include "proto/client/gateway/io/server.h"

#include <sys/stat.h>
#include <time.h>

/* `ret_odd` gets a path that is no regular file, such as a pipe, whose reading could block. */
static uint64_t look_at_files(const struct gateway_settings *settings, const char **ret_odd)
{
    const char *const paths[] = {settings->certificate_file, settings->key_file,
                                 settings->client_ca_file};
    uint64_t facts[ARRAY_SIZE(paths)][3] = {0};
    struct stat status;

    for (unsigned i = 0; i < ARRAY_SIZE(paths); i++) {
        if (!paths[i] || stat(paths[i], &status) < 0)
            continue;
        if (!S_ISREG(status.st_mode))
            *ret_odd = paths[i];
        facts[i][0] = status.st_ino;
        facts[i][1] = (uint64_t)status.st_size;
        facts[i][2] = (uint64_t)status.st_ctim.tv_sec * 1000000000 + status.st_ctim.tv_nsec;
    }
    return digest64(bytes_of(facts, sizeof(facts)));
}

static struct tls_context *read_files(struct server *server, char error[static TLS_ERROR_SIZE])
{
    const struct gateway_settings *settings = &server->settings;
    const struct tls_files files = {.certificate = settings->certificate_file,
                                    .key = settings->key_file,
                                    .ca = settings->client_ca_file};
    const int64_t now_s = time(NULL);
    struct tls_context *context;
    struct tls_validity validity;
    const char *odd = NULL;

    server->read_as = server->seen_as = look_at_files(settings, &odd);
    if (odd) {
        (void)snprintf(error, TLS_ERROR_SIZE, "%s is not a regular file", odd);
        return NULL;
    }
    context = tls_context_new(&files, true, error);
    if (!context)
        return NULL;
    validity = tls_context_validity(context);
    if (now_s >= validity.from_s && now_s <= validity.until_s)
        return context;
    if (now_s < validity.from_s)
        server->read_as = 0; /* it will become valid */
    (void)snprintf(error, TLS_ERROR_SIZE, "the certificate in %s %s", files.certificate,
                   now_s < validity.from_s ? "is not valid yet" : "has expired");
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
            tool_complain("%s%s", error, server->tls ? "; the old certificate stays in use" : "");
        return false;
    }
    if (server->tls)
        tool_complain("the certificate was read again");
    tls_context_drop(server->tls);
    server->tls = context;
    server->gateway.certificate_until_s = (uint64_t)tls_context_validity(context).until_s;
    return true;
}

/* Certificate and key are replaced one after the other, so it waits until the files are at rest. */
void certificate_watch(struct server *server)
{
    const uint64_t before = server->seen_as;
    const char *odd;

    server->seen_as = look_at_files(&server->settings, &odd);
    if (server->seen_as == before && server->seen_as != server->read_as)
        certificate_load(server);
}

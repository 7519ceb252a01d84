/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/io/secure.h"

#include "proto/base/memory.h"
#include "proto/client/io/socket.h"

#include <limits.h>
#include <stdio.h>
#include <unistd.h>

static_assert(TLS_ERROR_SIZE <= SHOAL_ERROR_SIZE, "an error is passed on whole");

static char *joined(const char *first, const char *between, const char *second)
{
    const size_t size = strlen(first) + strlen(between) + strlen(second) + 1;
    char *text = mem_alloc(size);

    (void)snprintf(text, size, "%s%s%s", first, between, second);
    return text;
}

/* Paths are kept absolute, because the program may change its directory before a file is read
 * again. */
static char *absolute(const char *path)
{
    char directory[PATH_MAX];

    if (!path || !*path)
        return NULL;
    if (path[0] == '/' || !getcwd(directory, sizeof(directory)))
        return mem_string(path);
    return joined(directory, "/", path);
}

int secure_init(struct secure *secure, const struct shoal_tls *settings,
                char ret_error[static SHOAL_ERROR_SIZE])
{
    const struct tls_files files = {settings->certificate_file, settings->key_file,
                                    settings->ca_file};
    const char *odd;

    if (files.ca && !*files.ca) {
        (void)snprintf(ret_error, SHOAL_ERROR_SIZE,
                       "the name of the CA file is empty; name a file, or leave it out to trust "
                       "the system's authorities");
        return SHOAL_E_TLS;
    }
    *secure = (struct secure){.read_as = tls_files_stamp(&files, false, &odd)};
    secure->context = tls_context_new(&files, false, ret_error);
    if (!secure->context)
        return SHOAL_E_TLS;
    secure->read_once = odd != NULL;
    secure->certificate_file = absolute(files.certificate);
    secure->key_file = absolute(files.key);
    secure->ca_file = absolute(files.ca);
    if (settings->server_name && *settings->server_name)
        secure->server_name = mem_string(settings->server_name);
    return 0;
}

void secure_fini(struct secure *secure)
{
    tls_context_drop(secure->context);
    mem_free(secure->certificate_file);
    mem_free(secure->key_file);
    mem_free(secure->ca_file);
    mem_free(secure->server_name);
    buffer_fini(&secure->content);
}

/* Reloads the certificate files if they have changed. If they are unusable, a renewal may be half
 * done, so the old context stays in use. */
static void reload_changed_files(struct secure *secure)
{
    const struct tls_files files = {secure->certificate_file, secure->key_file, secure->ca_file};
    const char *odd;
    const uint64_t stamp = tls_files_stamp(&files, false, &odd);
    struct tls_context *context;

    secure->unusable[0] = '\0';
    if (stamp == secure->read_as || secure->read_once || odd)
        return;
    context = tls_context_new(&files, false, secure->unusable);
    if (!context)
        return;
    tls_context_drop(secure->context);
    secure->context = context;
    secure->read_as = stamp;
}

static const char *failure_of(const struct secure *secure, struct secure_link *link)
{
    if (!secure->unusable[0] || !tls_bad_certificate(link->stream))
        return tls_failure(link->stream);
    mem_free(link->failure);
    link->failure =
        joined(tls_failure(link->stream), "; our changed files cannot be used: ", secure->unusable);
    return link->failure;
}

const char *secure_begin(struct secure *secure, struct secure_link *link, const char *address)
{
    char host[SHOAL_NODE_SIZE];
    const char *port;

    reload_changed_files(secure);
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
        return failure_of(secure, link);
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
    mem_free(TAKE(link->failure));
    buffer_fini(&link->wire);
}

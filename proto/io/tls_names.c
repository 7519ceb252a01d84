/* SPDX-License-Identifier: Apache-2.0
 *
 * The names under which clients reach a server, and whether a certificate has them. */
#include "proto/io/tls_private.h"

#include <arpa/inet.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <sys/socket.h>

enum { NO_ADDRESS = -2 }; /* from X509_check_ip_asc: the text is not an IP address */

static bool covers(const struct tls_context *context, const char *host, unsigned flags)
{
    X509 *own = SSL_CTX_get0_certificate(context->ssl);
    const size_t size = strlen(host);
    const int as_address = X509_check_ip_asc(own, host, 0);

    if (as_address != NO_ADDRESS)
        return as_address == 1;
    /* A trailing dot is not part of the name. With a leading dot, OpenSSL would match every
     * subdomain. */
    return size > 0 && host[0] != '.' &&
           X509_check_host(own, host, size - (host[size - 1] == '.'),
                           X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | flags, NULL) == 1;
}

bool tls_context_covers(const struct tls_context *context, const char *host)
{
    return covers(context, host, 0);
}

bool tls_context_needs_common_name(const struct tls_context *context, const char *host)
{
    return covers(context, host, 0) && !covers(context, host, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
}

static bool is_missing_address(X509 *own, const char *text)
{
    uint8_t address[sizeof(struct in6_addr)];

    return (inet_pton(AF_INET, text, address) == 1 || inet_pton(AF_INET6, text, address) == 1) &&
           X509_check_ip_asc(own, text, 0) != 1;
}

bool tls_context_misnames(const struct tls_context *context, char ret_address[static TLS_NAME_SIZE])
{
    X509 *own = SSL_CTX_get0_certificate(context->ssl);
    GENERAL_NAMES *names = X509_get_ext_d2i(own, NID_subject_alt_name, NULL, NULL);
    bool found = X509_NAME_get_text_by_NID(X509_get_subject_name(own), NID_commonName, ret_address,
                                           TLS_NAME_SIZE) > 0 &&
                 is_missing_address(own, ret_address);

    for (int i = 0; !found && i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);

        if (name->type != GEN_DNS)
            continue;
        (void)snprintf(ret_address, TLS_NAME_SIZE, "%.*s", ASN1_STRING_length(name->d.dNSName),
                       (const char *)ASN1_STRING_get0_data(name->d.dNSName));
        found = is_missing_address(own, ret_address);
    }
    GENERAL_NAMES_free(names);
    return found;
}

void tls_names_add(struct tls_names *names, const struct tls_context *context, const char *name)
{
    if (names->count == TLS_NAMES_MAX || strlen(name) >= TLS_NAME_SIZE)
        return;
    for (unsigned i = 0; i < names->count; i++) {
        if (strcasecmp(names->at[i], name) == 0)
            return;
    }
    /* A client may verify another name than the one that it dials. */
    if (tls_context_covers(context, name))
        (void)snprintf(names->at[names->count++], TLS_NAME_SIZE, "%s", name);
}

static const char *local_address(int fd, char ret_text[static INET6_ADDRSTRLEN])
{
    struct sockaddr_storage local = {0};
    const struct in6_addr *six = &((const struct sockaddr_in6 *)&local)->sin6_addr;
    const void *four = &((const struct sockaddr_in *)&local)->sin_addr;
    socklen_t size = sizeof(local);

    if (getsockname(fd, (struct sockaddr *)&local, &size) < 0)
        return NULL;
    if (local.ss_family != AF_INET6)
        return inet_ntop(local.ss_family, four, ret_text, INET6_ADDRSTRLEN);
    if (IN6_IS_ADDR_V4MAPPED(six))
        return inet_ntop(AF_INET, &six->s6_addr[12], ret_text, INET6_ADDRSTRLEN);
    return inet_ntop(AF_INET6, six, ret_text, INET6_ADDRSTRLEN);
}

void tls_names_note(struct tls_names *names, const struct tls_context *context,
                    const struct tls_stream *stream, int fd)
{
    char address[INET6_ADDRSTRLEN];
    const char *name = tls_asked_name(stream) ? tls_asked_name(stream) : local_address(fd, address);

    if (name)
        tls_names_add(names, context, name);
}

void tls_names_forget(struct tls_names *names, const struct tls_context *context)
{
    for (unsigned i = names->count; i-- > 0;) {
        if (!tls_context_covers(context, names->at[i]))
            memmove(names->at[i], names->at[--names->count], TLS_NAME_SIZE);
    }
}

bool tls_names_kept(const struct tls_names *names, const struct tls_context *renewed,
                    const struct tls_files *files, char ret_error[static TLS_ERROR_SIZE])
{
    for (unsigned i = 0; i < names->count; i++) {
        if (!tls_context_covers(renewed, names->at[i])) {
            (void)snprintf(ret_error, TLS_ERROR_SIZE,
                           "the certificate in %.200s lacks the name %.200s, which clients use: "
                           "add it, or restart to give it up",
                           files->certificate, names->at[i]);
            return false;
        }
    }
    return true;
}

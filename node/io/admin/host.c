/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/admin/host.h"

#include "node/io/net/net.h"

#include <arpa/inet.h>
#include <fnmatch.h>
#include <stdio.h>
#include <strings.h>

/* Extracts the name without its port and final dot. An [IPv6 address] is cut at its first colon,
 * which leaves a part without dots. */
static bool host_name(struct bytes host, char ret_name[static NET_HOST_SIZE])
{
    size_t size = 0;

    while (size < host.size && host.data[size] != ':')
        size++;
    if (size > 0 && host.data[size - 1] == '.')
        size--;
    (void)snprintf(ret_name, NET_HOST_SIZE, "%.*s", (int)size, size ? (const char *)host.data : "");
    return size < NET_HOST_SIZE;
}

static bool matches(const char *pattern, const char *name)
{
    char host[NET_HOST_SIZE];

    return host_name(bytes_of_string(pattern), host) && fnmatch(host, name, FNM_CASEFOLD) == 0;
}

static bool is_private(const char *name)
{
    static const char *const patterns[] = {"*.localhost", "*.localdomain", "*.local",
                                           "*.internal",  "*.svc",         "*.home.arpa"};
    struct in_addr address;

    for (unsigned i = 0; i < ARRAY_SIZE(patterns); i++) {
        if (matches(patterns[i], name))
            return true;
    }
    return !strchr(name, '.') || inet_pton(AF_INET, name, &address) == 1;
}

static bool is_configured(const struct node_config *config, const char *name)
{
    const char *const own[] = {config->name,
                               config->listen_admin,
                               config->listen_node,
                               config->listen_client,
                               config->advertise_node,
                               config->advertise_client,
                               config->listen_internal,
                               config->advertise_internal};
    char host[NET_HOST_SIZE];

    /* These settings are compared literally, so `listen_admin = *:7601` does not allow every
     * name. */
    for (unsigned i = 0; i < ARRAY_SIZE(own); i++) {
        if (host_name(bytes_of_string(own[i]), host) && strcasecmp(host, name) == 0)
            return true;
    }
    for (unsigned i = 0; i < config->admin_host.count; i++) {
        if (matches(config->admin_host.at[i], name))
            return true;
    }
    return false;
}

bool admin_host_allowed(const struct node_config *config, bool loopback,
                        const struct http_request *request)
{
    char name[NET_HOST_SIZE];

    if (!host_name(request->host, name))
        return false;
    if (is_private(name) || is_configured(config, name))
        return true;
    return !loopback && config->admin_host.count == 0 && !request->browser;
}

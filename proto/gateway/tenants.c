/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps one libshoal handle for each token in use. The nodes grant rights to a whole connection, so
 * two tokens can never share a handle. */
#include "proto/base/memory.h"
#include "proto/gateway/driver.h"

enum {
    /* A wrong token costs a handle and connections to the nodes. So only a few tokens are tried at
     * a time, and each keeps its place for a while. */
    UNPROVEN_MAX = 32,
    UNPROVEN_US = 1000 * 1000,
    UNUSED_US = 300 * 1000 * 1000, /* a handle that has been unused for this long is closed */
};

static bool is_unused(const struct gateway_tenant *tenant)
{
    return tenant->connections == 0 && shoal_under_way(tenant->shoal) == 0;
}

static void tenant_free(struct gateway *gateway, struct gateway_tenant *tenant)
{
    TAILQ_REMOVE(&gateway->tenants, tenant, link);
    gateway->tenant_count--;
    gateway->driver->close(gateway, tenant);
    mem_free(tenant);
}

void tenants_sweep(struct gateway *gateway, bool all)
{
    struct gateway_tenant *next = TAILQ_FIRST(&gateway->tenants);

    for (struct gateway_tenant *tenant; (tenant = next);) {
        const uint64_t until_us = tenant->used_us + (tenant->proven ? UNUSED_US : UNPROVEN_US);

        next = TAILQ_NEXT(tenant, link);
        if (all || (is_unused(tenant) && gateway->now_us >= until_us))
            tenant_free(gateway, tenant);
    }
}

static bool make_room(struct gateway *gateway)
{
    /* `spare` gets the least recently used tenants that may be freed, indexed by `proven`. */
    struct gateway_tenant *tenant, *spare[2] = {0};
    unsigned unproven = 0;

    TAILQ_FOREACH(tenant, &gateway->tenants, link)
    {
        unproven += !tenant->proven;
        if (is_unused(tenant) &&
            (tenant->proven || gateway->now_us >= tenant->opened_us + UNPROVEN_US))
            spare[tenant->proven] = tenant;
    }
    if (unproven < UNPROVEN_MAX && gateway->tenant_count < GATEWAY_TENANTS_MAX)
        return true;
    tenant = spare[0] || unproven >= UNPROVEN_MAX ? spare[0] : spare[1];
    if (tenant)
        tenant_free(gateway, tenant);
    return tenant != NULL;
}

static struct gateway_tenant *tenant_new(struct gateway *gateway, struct bytes token)
{
    char text[AUTH_TOKEN_SIZE_MAX + 1] = "";
    struct gateway_tenant *tenant;

    if (token.size > 0 && !make_room(gateway))
        return NULL;
    if (token.size > 0)
        memcpy(text, token.data, token.size);
    tenant = mem_alloc(sizeof(*tenant));
    tenant->has_token = token.size > 0;
    tenant->proven = !tenant->has_token;
    tenant->opened_us = gateway->now_us;
    if (!gateway->driver->open(gateway, tenant, token.size ? text : NULL)) {
        mem_free(tenant);
        return NULL;
    }
    gateway->tenant_count++;
    return tenant;
}

void tenants_leave(struct gateway_connection *connection)
{
    if (!connection->tenant)
        return;
    connection->tenant->connections--;
    connection->tenant->used_us = connection->gateway->now_us;
    connection->tenant = NULL;
}

/* Attaches the connection to the tenant of this token, which is created if necessary. The search
 * compares digests, so that its duration reveals nothing about other tenants' tokens. */
static bool join_tenant(struct gateway_connection *connection, struct bytes token)
{
    struct gateway *gateway = connection->gateway;
    uint8_t digest[AUTH_DIGEST_SIZE] = {0};
    struct gateway_tenant *tenant;

    if (token.size > 0)
        auth_digest(token, digest);
    TAILQ_FOREACH(tenant, &gateway->tenants, link)
    {
        if (memcmp(tenant->digest, digest, sizeof(digest)) == 0)
            break;
    }
    if (tenant)
        TAILQ_REMOVE(&gateway->tenants, tenant, link);
    else if (!(tenant = tenant_new(gateway, token)))
        return false;
    memcpy(tenant->digest, digest, sizeof(digest));
    TAILQ_INSERT_HEAD(&gateway->tenants, tenant, link);
    tenant->connections++;
    connection->tenant = tenant;
    return true;
}

enum gateway_login gateway_login(struct gateway_connection *connection, struct bytes token)
{
    tenants_leave(connection);
    if (token.size == 0)
        return GATEWAY_LOGIN_OK;
    if (token.size > AUTH_TOKEN_SIZE_MAX || memchr(token.data, 0, token.size))
        return GATEWAY_LOGIN_MALFORMED;
    return join_tenant(connection, token) ? GATEWAY_LOGIN_OK : GATEWAY_LOGIN_FULL;
}

bool gateway_token_is_proven(const struct gateway_connection *connection)
{
    return connection->tenant && connection->tenant->has_token && connection->tenant->proven;
}

void gateway_token_was_refused(struct gateway_connection *connection)
{
    if (connection->tenant && connection->tenant->has_token)
        connection->tenant->proven = false;
}

bool tenants_lack_token(const struct gateway_connection *connection)
{
    return connection->gateway->guarded && connection->tenant && !connection->tenant->has_token;
}

struct shoal *gateway_handle(struct gateway_connection *connection)
{
    if (connection->gateway->needs_guard && !connection->gateway->guarded)
        return NULL;
    if (!connection->tenant && !join_tenant(connection, bytes_of(NULL, 0)))
        return NULL;
    return tenants_lack_token(connection) ? NULL : connection->tenant->shoal;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * One libshoal handle for each token in use. The nodes give rights to a connection, so two tokens
 * never share one. */
#include "proto/base/memory.h"
#include "proto/gateway/driver.h"

enum {
    /* A wrong token costs a handle and connections to the nodes. So only a few tokens are tried at
     * a time, and each keeps its place for a while. */
    UNPROVEN_MAX = 32,
    UNPROVEN_US = 1000 * 1000,
    UNUSED_US = 300 * 1000 * 1000, /* after this time a handle is closed */
};

static bool is_unused(const struct gateway_caller *caller)
{
    return caller->connections == 0 && shoal_under_way(caller->shoal) == 0;
}

static void caller_free(struct gateway *gateway, struct gateway_caller *caller)
{
    TAILQ_REMOVE(&gateway->callers, caller, link);
    gateway->caller_count--;
    gateway->driver->close(gateway, caller);
    mem_free(caller);
}

void callers_sweep(struct gateway *gateway, bool all)
{
    struct gateway_caller *next = TAILQ_FIRST(&gateway->callers);

    for (struct gateway_caller *caller; (caller = next);) {
        const uint64_t until_us = caller->used_us + (caller->proven ? UNUSED_US : UNPROVEN_US);

        next = TAILQ_NEXT(caller, link);
        if (all || (is_unused(caller) && gateway->now_us >= until_us))
            caller_free(gateway, caller);
    }
}

static bool make_room(struct gateway *gateway)
{
    struct gateway_caller *caller, *spare[2] = {0}; /* by `proven`: the least recently used */
    unsigned unproven = 0;

    TAILQ_FOREACH(caller, &gateway->callers, link)
    {
        unproven += !caller->proven;
        if (is_unused(caller) &&
            (caller->proven || gateway->now_us >= caller->opened_us + UNPROVEN_US))
            spare[caller->proven] = caller;
    }
    if (unproven < UNPROVEN_MAX && gateway->caller_count < GATEWAY_CALLERS_MAX)
        return true;
    caller = spare[0] || unproven >= UNPROVEN_MAX ? spare[0] : spare[1];
    if (caller)
        caller_free(gateway, caller);
    return caller != NULL;
}

static struct gateway_caller *caller_new(struct gateway *gateway, struct bytes token)
{
    char text[AUTH_TOKEN_SIZE_MAX + 1] = "";
    struct gateway_caller *caller;

    if (token.size > 0 && !make_room(gateway))
        return NULL;
    if (token.size > 0)
        memcpy(text, token.data, token.size);
    caller = mem_alloc(sizeof(*caller));
    caller->has_token = token.size > 0;
    caller->proven = !caller->has_token;
    caller->opened_us = gateway->now_us;
    if (!gateway->driver->open(gateway, caller, token.size ? text : NULL)) {
        mem_free(caller);
        return NULL;
    }
    gateway->caller_count++;
    return caller;
}

void callers_leave(struct gateway_connection *connection)
{
    if (!connection->caller)
        return;
    connection->caller->connections--;
    connection->caller->used_us = connection->gateway->now_us;
    connection->caller = NULL;
}

/* Digests are compared, so that the time of a search tells nothing of other callers' tokens. */
static bool join(struct gateway_connection *connection, struct bytes token)
{
    struct gateway *gateway = connection->gateway;
    uint8_t digest[AUTH_DIGEST_SIZE] = {0};
    struct gateway_caller *caller;

    if (token.size > 0)
        auth_digest(token, digest);
    TAILQ_FOREACH(caller, &gateway->callers, link)
    {
        if (memcmp(caller->digest, digest, sizeof(digest)) == 0)
            break;
    }
    if (caller)
        TAILQ_REMOVE(&gateway->callers, caller, link);
    else if (!(caller = caller_new(gateway, token)))
        return false;
    memcpy(caller->digest, digest, sizeof(digest));
    TAILQ_INSERT_HEAD(&gateway->callers, caller, link);
    caller->connections++;
    connection->caller = caller;
    return true;
}

enum gateway_login gateway_login(struct gateway_connection *connection, struct bytes token)
{
    callers_leave(connection);
    if (token.size == 0)
        return GATEWAY_LOGIN_OK;
    if (token.size > AUTH_TOKEN_SIZE_MAX || memchr(token.data, 0, token.size))
        return GATEWAY_LOGIN_MALFORMED;
    return join(connection, token) ? GATEWAY_LOGIN_OK : GATEWAY_LOGIN_FULL;
}

bool callers_lack_token(const struct gateway_connection *connection)
{
    return connection->gateway->guarded && connection->caller && !connection->caller->has_token;
}

struct shoal *gateway_handle(struct gateway_connection *connection)
{
    if (connection->gateway->needs_guard && !connection->gateway->guarded)
        return NULL;
    if (!connection->caller && !join(connection, bytes_of(NULL, 0)))
        return NULL;
    return callers_lack_token(connection) ? NULL : connection->caller->shoal;
}

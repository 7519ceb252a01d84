/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs libshoal's handles in the event loop. Each tenant has one handle. Each named node also has
 * one without a token, whose pings show whether the node answers and whether it requires tokens. */
#include "proto/base/memory.h"
#include "proto/client/io/handle.h"
#include "proto/client/lib/expired.h"
#include "proto/client/lib/footprint.h"
#include "proto/client/lib/queue.h"
#include "proto/client/lib/watch/waits.h"
#include "proto/gateway/io/server.h"
#include "proto/io/system_limits.h"

#include <errno.h>

enum { PROBE_PAUSE_US = 2000 * 1000 };
enum { HANDLE_SIZE = 128 << 10 }; /* a handle's fixed memory: read buffer, layout and sockets */

static void on_readable(struct ev_loop *, ev_io *watcher, int)
{
    CONTAINER_OF(watcher, struct handle, watcher)->readable = true;
}

static struct handle *handle_new(struct server *server, struct shoal *shoal)
{
    struct handle *handle = mem_alloc(sizeof(*handle));

    handle->shoal = shoal;
    ev_io_init(&handle->watcher, on_readable, shoal_fd(shoal), EV_READ);
    ev_io_start(server->loop, &handle->watcher);
    LIST_INSERT_HEAD(&server->handles, handle, link);
    return handle;
}

static void handle_free(struct server *server, struct handle *handle)
{
    LIST_REMOVE(handle, link);
    ev_io_stop(server->loop, &handle->watcher);
    shoal_close(handle->shoal);
    mem_free(handle);
}

/* Returns the id of the cluster that the probes have met, or "" if they have met none or several.
 */
static const char *probed_cluster(const struct server *server)
{
    const struct handle *handle;
    const char *found = "";

    LIST_FOREACH(handle, &server->handles, link)
    {
        const char *id = handle->tenant ? "" : shoal_cluster_id(handle->shoal);

        if (id[0] && found[0] && strcmp(id, found) != 0)
            return "";
        found = id[0] ? id : found;
    }
    return found;
}

/* A new handle is bound to the probes' cluster. Otherwise some tenants would write to a cluster
 * that was formed anew, while the others and /readyz refuse it. */
bool handles_open(struct gateway *gateway, struct gateway_tenant *tenant, const char *token)
{
    struct server *server = server_of(gateway);
    struct handle *handle;
    int r;

    if (server->program->open_as(server->program->context, token, &tenant->shoal) != 0)
        return false;
    r = shoal_expect_cluster(tenant->shoal, probed_cluster(server));
    assert(r == 0);
    handle = tenant->watcher = handle_new(server, tenant->shoal);
    handle->tenant = tenant;
    tenant->shoal->client.pending.timeout_ms = gateway->settings->timeout_ms;
    tenant->shoal->client.is_unwanted = gateway_call_is_unwanted;
    return true;
}

void handles_close(struct gateway *gateway, struct gateway_tenant *tenant)
{
    handle_free(server_of(gateway), tenant->watcher);
}

bool handles_abandon(struct gateway_tenant *tenant, uint64_t id)
{
    return waits_abandon(&tenant->shoal->client, id);
}

int handles_submit_urgent(struct shoal *shoal, const struct shoal_register_request *request,
                          uint64_t *ret_id)
{
    return handle_submit_register(shoal, request, CLIENT_URGENT, ret_id);
}

void handles_hurry(struct gateway_tenant *tenant, uint64_t patience_us, uint64_t until_us)
{
    queue_hurry(&tenant->shoal->client, patience_us, until_us);
}

void handles_note_expired(struct gateway_tenant *tenant, uint64_t timeout_ms, uint64_t now_us)
{
    expired_note(&tenant->shoal->client, timeout_ms, now_us);
}

void handles_measure(struct gateway *gateway)
{
    const struct handle *handle;

    gateway->handle_memory = 0;
    LIST_FOREACH(handle, &server_of(gateway)->handles, link)
    {
        if (handle->tenant)
            gateway->handle_memory += HANDLE_SIZE + client_footprint(&handle->shoal->client);
    }
}

void handles_trim(struct server *server)
{
    struct handle *handle;

    LIST_FOREACH(handle, &server->handles, link)
    {
        client_trim(&handle->shoal->client);
    }
}

static void end_round(struct server *server)
{
    struct gateway *gateway = &server->gateway;

    server->probe.next_us = gateway->now_us + PROBE_PAUSE_US;
    gateway->nodes_answer = server->probe.open + server->probe.guarded > 0;
    if (gateway->nodes_answer)
        gateway->guarded = server->probe.open == 0;
    else
        server->probe.next_us = 0;
    if (gateway->nodes_answer == server->probe.complained) {
        server->probe.complained = !gateway->nodes_answer;
        server_log("%s", gateway->nodes_answer ? "a node answers again" : server->probe.failure);
    }
    if (!gateway->nodes_answer && server->probe.other_cluster && !gateway->other_cluster)
        server_log("warning: " GATEWAY_OTHER_CLUSTER);
    gateway->other_cluster =
        !gateway->nodes_answer && (gateway->other_cluster || server->probe.other_cluster);
    if (gateway->needs_guard && server->probe.open > 0) {
        server->failed = true;
        server_log(
            "a node asks for no token, so everybody who reaches the gateway could read and write. "
            "Set client_auth_file on all nodes, listen on 127.0.0.1, or accept it with --insecure");
        server_stop(server);
    }
}

static void take_probe(struct server *server, struct shoal *shoal)
{
    struct shoal_reply reply;

    while (shoal_next(shoal, &reply)) {
        if (!reply.failed)
            server->probe.open++;
        else if (strcmp(reply.code, "unauthorized") == 0 && !*shoal_reason_of(&reply))
            server->probe.guarded++;
        else if (strcmp(shoal_reason_of(&reply), "other_cluster") == 0)
            server->probe.other_cluster = true;
        server->gateway.nodes_answer |= server->probe.open + server->probe.guarded > 0;
        (void)snprintf(server->probe.failure, sizeof(server->probe.failure), "warning: %s: %s",
                       reply.code, reply.message);
        shoal_reply_fini(&reply);
        /* This does not wait for the round's end, which a silent node would delay. */
        if (server->exposes_tokens && server->probe.guarded > 0 && !server->failed) {
            server->failed = true;
            server_log("a node asks for tokens, and the gateway listens beyond loopback without "
                       "TLS, " SERVER_PLAIN_TEXT);
            server_stop(server);
        }
        if (--server->probe.waiting == 0)
            end_round(server);
    }
}

/* A call's `done` may close unused handles. So a tenant's count of connections is raised while its
 * replies are taken. */
int handles_step(struct server *server)
{
    struct handle *handle;
    int wait_ms = -1;

    LIST_FOREACH(handle, &server->handles, link)
    {
        if (handle->readable || shoal_wait_ms(handle->shoal) == 0)
            handle->readable = shoal_step(handle->shoal, 0) != 0;
        if (!handle->tenant) {
            take_probe(server, handle->shoal);
            continue;
        }
        handle->tenant->connections++;
        gateway_take_replies(handle->tenant);
        handle->tenant->connections--;
    }
    LIST_FOREACH(handle, &server->handles, link)
    {
        const int ms = shoal_wait_ms(handle->shoal);

        if (ms >= 0 && (wait_ms < 0 || ms < wait_ms))
            wait_ms = ms;
    }
    return wait_ms;
}

bool probes_open(struct server *server)
{
    const struct gateway_program *program = server->program;

    for (unsigned i = 0; i < program->node_count; i++) {
        struct shoal *shoal;
        const int r = program->open_node(program->context, program->nodes[i], &shoal);

        if (r == -ENOMEM || r == -EMFILE || r == -ENFILE)
            return server_log("%s", system_limit_explain(-r).text);
        if (r)
            return server_log("%s", shoal_outcome_text(r));
        handle_new(server, shoal);
    }
    return true;
}

void probes_send(struct server *server)
{
    const struct shoal_request ping = {.method = SHOAL_PING};
    struct handle *handle;

    if (server->probe.waiting || server->gateway.now_us < server->probe.next_us ||
        server->gateway.stopping)
        return;
    server->probe.open = server->probe.guarded = 0;
    server->probe.other_cluster = false;
    LIST_FOREACH(handle, &server->handles, link)
    {
        if (!handle->tenant && shoal_submit(handle->shoal, &ping, NULL) == 0)
            server->probe.waiting++;
    }
}

void probes_close(struct server *server)
{
    struct handle *next = LIST_FIRST(&server->handles);

    for (struct handle *handle; (handle = next);) {
        next = LIST_NEXT(handle, link);
        handle_free(server, handle);
    }
}

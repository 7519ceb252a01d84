/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks clients' tokens, if client_auth_file is set. A forwarded request was already checked by
 * the node that has its client. */
#include "node/clients/clients.h"
#include "proto/base/hash.h"

#include <stdio.h>

enum {
    WRONG_TOKENS_MAX = 3,
    TOKENLESS_MS = 10000, /* a connection without a token is closed after this */
    CHECK_MS = 1000,
    CROWDED_RETRY_MS = 1000,
};

bool tokens_load(struct clients *clients, struct bytes text)
{
    struct auth auth;
    unsigned line;

    if (auth_decode(text, &auth, &line) != 0)
        return false;
    if (clients->auth.count > 0) /* not at the start */
        audit_tokens(clients, &auth);
    tenants_replace(clients, auth);
    clients->tokens_changed = digest64(text) != clients->tokens_digest;
    clients->tokens_digest = digest64(text);
    return true;
}

/* Looks up the token that the client showed last. */
static void find_token(struct clients *clients, struct client *client)
{
    assert(client->showed_token);
    client_move_to_token(clients, client, auth_find(&clients->auth, client->token_digest));
    if (client->token < 0)
        return;
    memcpy(client->token_name, clients->auth.at[client->token].name, sizeof(client->token_name));
    tokens_tell_driver(clients, client);
}

/* Open connections are checked again, because their token may have been changed, removed or
 * restored. */
void tokens_reload(struct clients *clients, struct bytes text)
{
    if (clients->auth.count == 0 || !tokens_load(clients, text))
        return;
    clients->tokens_error[0] = '\0';
    MAP_FOR_EACH (struct client, client, &clients->connections)
        if (client->showed_token)
            find_token(clients, client);
    clients->env->facts_changed = true;
    effects_log(clients->env->effects, LOG_INFO, "tokens-changed tokens=%u", clients->auth.count);
}

void tokens_reload_failed(struct clients *clients, struct bytes why)
{
    (void)snprintf(clients->tokens_error, sizeof(clients->tokens_error), "%.*s", (int)why.size,
                   (const char *)why.data);
}

void tokens_tell_driver(struct clients *clients, const struct client *client)
{
    if (clients->auth.count == 0 || client->token >= 0)
        effects_signal(clients->env->effects, EFFECT_CLIENT_KNOWN, client->id);
}

static void close_tokenless(struct clients *clients, const struct client *client)
{
    char address[ADDRESS_TEXT_SIZE];

    assert(client->token < 0);
    address_text(&client->address, address);
    effects_log(clients->env->effects, LOG_INFO,
                "client-refused code=no_token client=%s reason=\"it showed no token within 10 s\"",
                address);
    effects_signal(clients->env->effects, EFFECT_CLIENT_CLOSE, client->id);
}

void tokens_tick(struct clients *clients)
{
    rates_report_use(clients);
    if (clients->auth.count == 0 || clients->env->now_ms < clients->tokens_checked_ms + CHECK_MS)
        return;
    clients->tokens_checked_ms = clients->env->now_ms;
    MAP_FOR_EACH (struct client, client, &clients->connections) {
        if (client->token >= 0)
            client->tokenless_ms = 0;
        else if (client->tokenless_ms == 0)
            client->tokenless_ms = clients->env->now_ms;
        else if (clients->env->now_ms >= client->tokenless_ms + TOKENLESS_MS)
            close_tokenless(clients, client);
    }
}

const struct auth_token *client_token(const struct clients *clients, const struct client *client)
{
    assert(client->token < (int)clients->auth.count);
    return client->token < 0 ? NULL : &clients->auth.at[client->token];
}

static const char *denial_code(const struct client *client, const char *needs)
{
    assert(client->showed_token || !client->token_name[0]);
    if (client->token >= 0)
        return strcmp(needs, "bucket") == 0 ? "bucket" : "role";
    if (client->token_name[0])
        return "revoked_token";
    return client->showed_token ? "unknown_token" : "no_token";
}

/* The log has a separate rate limit for each code, so clients without a token cannot hide the
 * refusals of others. No part of an unknown token is logged: it may be a secret for something
 * else. */
static void log_denial(struct clients *clients, const struct client *client,
                       const struct rpc_request *request, const char *needs)
{
    CLEANUP(buffer_fini) struct buffer bucket = {0};
    char address[ADDRESS_TEXT_SIZE];

    address_text(&client->address, address);
    effects_escape(&bucket, request->bucket);
    buffer_append_u8(&bucket, 0);
    effects_log(
        clients->env->effects, LOG_WARNING,
        "access-denied code=%s client=%s token=%s method=%s bucket=\"%s\"",
        denial_code(client, needs), address, client->token_name[0] ? client->token_name : "-",
        request->method ? rpc_method_text(request->method) : "-", (const char *)bucket.data);
}

static void deny(struct clients *clients, const struct client *client,
                 const struct rpc_request *request, const char *needs, const char *message)
{
    CLEANUP(buffer_fini) struct buffer answer = {0};

    assert(clients->auth.count > 0);
    rpc_unauthorized_encode(&answer, request->id, message, needs, client_may_apply(request),
                            request->method == RPC_HELLO ? clients->env->cluster_id : NULL);
    clients_send(clients, client->id, &answer, (struct after){0});
    if (request->method == RPC_HELLO && !request->options.token.data)
        return; /* nothing to report: every careful client first asks which cluster this is */
    log_denial(clients, client, request, needs);
    client_note_error(clients, RPC_UNAUTHORIZED, message, client->id);
    clients_count_outcome(clients,
                          (struct outcome){.method = request->method, .code = RPC_UNAUTHORIZED});
}

static void close_surplus(struct clients *clients, struct client *client,
                          const struct rpc_request *request)
{
    char message[RPC_MESSAGE_SIZE_MAX];

    (void)snprintf(
        message, sizeof(message),
        "the token '%s' has its share of this node's connections_max, with %u "
        "connections to this port; use one connection for many requests, or see `shoal status`",
        client->token_name, client->tenant->connections - 1);
    clients->surplus.ms = clients->env->now_ms;
    memcpy(clients->surplus.token, client->token_name, sizeof(clients->surplus.token));
    client->tenant->counts.errors++;
    clients_refuse(clients, client, request, message,
                   &RPC_RETRY_AFTER(CROWDED_RETRY_MS, RPC_UNSAID));
    client_move_to_token(clients, client, -1);
    client->showed_token = false;
    client->token_name[0] = '\0';
    effects_signal(clients->env->effects, EFFECT_CLIENT_CLOSE, client->id);
}

static bool take_token(struct clients *clients, struct client *client,
                       const struct rpc_request *request)
{
    const int before = client->token;

    assert(request->method == RPC_HELLO);
    assert(request->options.token.data);
    auth_digest(request->options.token, client->token_digest);
    client->showed_token = true;
    client->token_name[0] = '\0';
    find_token(clients, client);
    if (client->token >= 0 && client->token != before && !client_may_stay(clients, client)) {
        close_surplus(clients, client, request);
        return false;
    }
    if (client->token >= 0)
        return true;
    if (++client->wrong_tokens < WRONG_TOKENS_MAX) {
        deny(clients, client, request, "token",
             "no token like this is in this node's client_auth_file");
        return false;
    }
    deny(clients, client, request, "token",
         "no token like this is in this node's client_auth_file; it was the third, and the "
         "connection is closed");
    effects_signal(clients->env->effects, EFFECT_CLIENT_CLOSE, client->id);
    return false;
}

bool clients_allow(struct clients *clients, struct client *client,
                   const struct rpc_request *request)
{
    const struct auth_token *token;
    char message[RPC_MESSAGE_SIZE_MAX];
    enum auth_role role;

    if (clients->auth.count == 0)
        return true;
    if (request->method == RPC_HELLO && request->options.token.data)
        return take_token(clients, client, request);
    token = client_token(clients, client);
    if (!token) {
        deny(clients, client, request, "token",
             client->token_name[0] ? "this connection's token was revoked"
                                   : "this node asks for a token, and got none");
        return false;
    }
    if (request->method == RPC_NO_METHOD)
        return true; /* the caller refuses an unknown method */
    role = rpc_methods[request->method].role;
    if (request->options.force && role != AUTH_OPERATE)
        role = AUTH_ADMIN;
    if (!auth_has_role(token, role)) {
        (void)snprintf(message, sizeof(message), "%s%s takes a token for %s; '%s' is for %s",
                       rpc_method_text(request->method),
                       request->options.force ? " with 'force'" : "",
                       role == AUTH_OPERATE ? "admin or operate" : auth_role_text(role),
                       token->name, auth_role_text(token->role));
        deny(clients, client, request, auth_role_text(MIN(role, (enum auth_role)AUTH_ADMIN)),
             message);
        return false;
    }
    if (request->bucket.size == 0 && role >= AUTH_ADMIN && !auth_is_for_cluster(token)) {
        (void)snprintf(message, sizeof(message),
                       "%s takes a token for the whole cluster; '%s' is for some buckets",
                       rpc_method_text(request->method), token->name);
        deny(clients, client, request, "bucket", message);
        return false;
    }
    if (request->bucket.size > 0 && !auth_sees(token, request->bucket)) {
        (void)snprintf(message, sizeof(message), "the token '%s' is not for this bucket",
                       token->name);
        deny(clients, client, request, "bucket", message);
        return false;
    }
    return true;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The clients of a loop. This module owns their connections, the limits of each, and the tokens
 * that say what they may do. node/receive_client.c and node/requests call it. */
#pragma once

#include "node/clients/tenants.h"
#include "node/clients/top.h"
#include "node/env/env.h"
#include "proto/base/map.h"
#include "proto/wire/auth.h"

struct client {
    uint64_t id;
    struct address address;
    unsigned requests; /* unanswered */
    uint64_t bytes;    /* of those requests, and what they are expected to take besides */
    /* Memory that its next request may need for objects and the answer. [1]: for a blind write. */
    uint64_t expected[2];
    uint64_t taken[2];  /* what its last successful request has needed of that */
    bool measured;      /* one was answered: `expected` is more than a guess */
    bool string_errors; /* as its hello asked */
    bool internal;      /* it came through listen_internal */
    bool paused;
    bool half_closed;      /* by the client: it is closed when all is answered */
    int token;             /* index in clients->auth; -1: it has shown none */
    struct tenant *tenant; /* of that token */
    uint64_t held[SHARES];
    unsigned wrong_tokens;
    uint64_t tokenless_ms; /* since when it was seen without a token; 0: it was not */
    uint8_t token_digest[AUTH_DIGEST_SIZE];
    bool showed_token;                       /* token_digest is set */
    char token_name[AUTH_NAME_SIZE_MAX + 1]; /* stays when it is revoked; "": it was never valid */
    struct {
        uint64_t walk, ms; /* a hash of the walk that was logged last, and when */
    } audited;
};

struct clients {
    struct env *env;
    struct map connections; /* the driver's number: struct client */
    struct auth auth;       /* empty: clients need no token */
    struct tenant *tenants; /* by the index in `auth` */
    struct tenant tokenless;
    uint64_t tokens_checked_ms;
    char tokens_error[NODE_ERROR_SIZE]; /* why client_auth_file could not be reloaded; "": it was */
    uint64_t tokens_digest;             /* of the file in use */
    bool tokens_changed;                /* at its last loading */
    uint64_t refused_log_ms[RPC_ERROR_COUNT]; /* by error: not before */
    struct {
        uint64_t window_ms; /* in which `lines` lines told of slow requests */
        unsigned lines;
        uint64_t unlogged; /* since the last such line */
    } slow;
    struct top top;
};

/* Keeps the options of a request that apply to its whole connection. */
static inline void client_take_options(struct client *client, const struct rpc_options *options)
{
    if (options->set & RPC_OPTION_STRING_ERRORS)
        client->string_errors = options->string_errors;
}

/* False: the client's token does not allow the request, and the client was told. The request's
 * method is 0 if it could not be decoded. */
MUST_CHECK bool clients_allow(struct clients *clients, struct client *client,
                              const struct rpc_request *request);
/* Logs who gives this command to the cluster, unless it asks only for a plan. */
void audit_command(struct clients *clients, const struct client *client,
                   const struct rpc_request *request);
/* Logs who asks for this page, if it belongs to an export, a backup or a drop. */
void audit_page(struct clients *clients, struct client *client, const struct rpc_request *request);
/* Escapes a key for the log. Keys may be secrets, so it is hidden without admin_shows_names. */
void clients_append_key(const struct clients *clients, struct buffer *text, struct bytes key);
/* Counts a request for the client's token. False: it is past a rate, and the client was told. */
MUST_CHECK static inline bool clients_count(struct clients *clients, struct client *client,
                                            const struct rpc_request *request, uint64_t keys,
                                            uint64_t bytes)
{
    client->tenant->counts.requests += keys;
    client->tenant->counts.received_bytes += bytes;
    return !client->tenant->has_rates || rates_admit(clients, client, request, keys, bytes);
}

/* Answers `overloaded` for a limit of the client's token. The node itself is not overloaded, so
 * neither the driver nor the count of errors learns of it. */
void clients_refuse(struct clients *clients, const struct client *client,
                    const struct rpc_request *request, const char *message,
                    const struct rpc_details *details);

/* `may_apply` of a request that is refused before it begins: only an earlier attempt may. */
static inline int client_may_apply(const struct rpc_request *request)
{
    return rpc_methods[request->method].role == AUTH_WRITE ? request->options.retry : RPC_UNSAID;
}

/* NULL: the client has shown no valid token. */
const struct auth_token *client_token(const struct clients *clients, const struct client *client);
void clients_send(struct clients *clients, uint64_t client, const struct buffer *buffer,
                  struct after after);
/* The same, without a copy if it can: `buffer` may be exchanged for an empty one. */
void clients_give(struct clients *clients, uint64_t client, struct buffer *buffer,
                  struct after after);
void client_check_limits(struct clients *clients, struct client *client); /* pauses or resumes it */
/* An unanswered request keeps a half-closed connection open. */
void client_owe_answer(struct client *client);
void client_answered(struct clients *clients, struct client *client);
/* The same for a request that holds memory. A client at its limits is paused. */
void client_charge(struct clients *clients, struct client *client, uint64_t bytes);
void client_discharge(struct clients *clients, struct client *client, uint64_t bytes);
/* Updates `expected` with the bytes that a request has taken. `done`: it did not fail. */
void client_measure(struct client *client, bool blind, uint64_t taken, bool done);
/* Counts the error, and logs each kind now and then. */
void client_note_error(struct clients *clients, enum rpc_error error, const char *message,
                       uint64_t client);
/* Appends the answer to `top`, with as much as the client's token may see. */
void clients_pack_top(const struct clients *clients, const struct client *client,
                      struct buffer *packed);
void clients_sample(struct clients *clients, uint64_t client, struct top_request request);

/* answers.c. Each handler calls this when it answers, unless its method is for one key. */
void clients_count_answer(struct clients *clients, enum rpc_method method, enum rpc_error code,
                          uint64_t begun_us, struct bytes bucket);
/* Counts a slow request. True: the caller logs it, with the number of those that were left out. */
MUST_CHECK bool clients_note_slow(struct clients *clients, uint64_t *ret_unlogged);

static inline bool clients_is_slow(const struct clients *clients, uint64_t took_us)
{
    const uint64_t slow_us = clients->env->config.slow_request_ms * UINT64_C(1000);

    return slow_us > 0 && took_us >= slow_us;
}

void clients_init(struct clients *clients, struct env *env);
void clients_opened(struct clients *clients, const struct event *event);
void clients_half_closed(struct clients *clients, const struct event *event);
void clients_closed(struct clients *clients, const struct event *event);
/* After a disk failure: answers that waited for the disk are dropped, so their clients must know.
 */
void clients_close_all(struct clients *clients);
/* Closes all connections, so that the clients say hello again. `asking` gets its answers first. */
void clients_make_reconnect(struct clients *clients, uint64_t asking);
void clients_fini(struct clients *clients);

/* Takes the content of client_auth_file. False: it cannot be used, and nothing changed. */
MUST_CHECK bool tokens_load(struct clients *clients, struct bytes text);
void tokens_reload(struct clients *clients, struct bytes text);
void tokens_reload_failed(struct clients *clients, struct bytes why);
void tokens_tick(struct clients *clients); /* closes connections that show no token */
/* If the client is allowed in, the driver no longer closes it to make room for others. */
void tokens_tell_driver(struct clients *clients, const struct client *client);

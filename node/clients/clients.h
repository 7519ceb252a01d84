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
    unsigned requests; /* How many of its requests have no answer yet. */
    /* The size of the unanswered requests, plus the memory that they will probably need. */
    uint64_t bytes;
    /* The memory that the client's next request may need for objects and the answer. Index 1 is for
     * blind writes, which read nothing first and return no values, and index 0 for all others. */
    uint64_t expected[2];
    /* The memory that the last successful request needed, indexed like `expected`. */
    uint64_t taken[2];
    bool measured;      /* A request was answered, so `expected` is more than a guess. */
    bool string_errors; /* The client has asked in its hello for errors as plain strings. */
    bool internal;      /* The client has connected to the address `listen_internal`. */
    bool paused;
    /* The client has finished sending. The node closes the connection after the last answer. */
    bool half_closed;
    /* The token's index in clients->auth, or -1 if there is no valid token. */
    int token;
    struct tenant *tenant; /* The account of all clients with that token. */
    uint64_t held[SHARES];
    unsigned wrong_tokens;
    /* When the client was first seen without a valid token, or 0 while it has one. */
    uint64_t tokenless_ms;
    uint8_t token_digest[AUTH_DIGEST_SIZE];
    bool showed_token; /* token_digest is set */
    /* The token's name, which is kept after a revocation. It is "" if the token was never valid. */
    char token_name[AUTH_NAME_SIZE_MAX + 1];
    struct {
        /* A hash of the method and bucket of the last page that audit_page logged, and the time of
         * that line. */
        uint64_t walk, ms;
    } audited;
};

struct clients {
    struct env *env;
    struct map connections; /* struct client, by the driver's connection number */
    struct auth auth;       /* empty: clients need no token */
    struct tenant *tenants; /* one for each token, indexed like `auth` */
    struct tenant tokenless;
    uint64_t tokens_checked_ms;
    /* Why client_auth_file could not be reloaded, or "" if the last reload succeeded. */
    char tokens_error[NODE_ERROR_SIZE];
    uint64_t tokens_digest; /* The digest of the client_auth_file that is in use. */
    bool tokens_changed;    /* That file had changed when it was last loaded. */
    /* For each error code, the earliest time at which it may be logged again. */
    uint64_t refused_log_ms[RPC_ERROR_COUNT];
    struct {
        /* The start of the second in which `lines` slow requests were logged. */
        uint64_t window_ms;
        unsigned lines;
        uint64_t unlogged; /* The slow requests that were not logged since the last line. */
    } slow;
    struct {
        uint64_t ms;
        char token[AUTH_NAME_SIZE_MAX + 1];
    } surplus; /* The last connection that was refused because its token had its share. */
    struct top top;
    struct blame blame;
};

/* Keeps the options of a request that apply to its whole connection. */
static inline void client_take_options(struct client *client, const struct rpc_options *options)
{
    if (options->set & RPC_OPTION_STRING_ERRORS)
        client->string_errors = options->string_errors;
}

/* Whether the client's token allows the request. If it does not, this sends the error. The
 * request's method is 0 if it could not be decoded. */
MUST_CHECK bool clients_allow(struct clients *clients, struct client *client,
                              const struct rpc_request *request);
/* Logs which client has sent this administrative command, unless it asks only for a plan. */
void audit_command(struct clients *clients, const struct client *client,
                   const struct rpc_request *request);
/* Logs which client asks for this page of a listing, if it belongs to an export, a backup or a
 * drop. */
void audit_page(struct clients *clients, struct client *client, const struct rpc_request *request);
/* Logs which client announces a restore, an import or a load. Returns false, and logs nothing, if
 * the description of the job is malformed. */
MUST_CHECK bool audit_job(struct clients *clients, const struct client *client,
                          const struct rpc_request *request);
/* Logs each token that `fresh` adds, changes or removes. */
void audit_tokens(struct clients *clients, const struct auth *fresh);
/* Escapes a key for the log. Keys may be secrets, so it is hidden without admin_shows_names. */
void clients_append_key(const struct clients *clients, struct buffer *text, struct bytes key);
/* Counts a request for the client's token. Returns false, after sending the error, if the token has
 * exceeded a rate limit. */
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

/* Returns the error detail `may_apply` for a request that is refused before it begins. A write may
 * then take effect only if it is a retry, through its earlier attempt. */
static inline int client_may_apply(const struct rpc_request *request)
{
    return rpc_methods[request->method].role == AUTH_WRITE ? request->options.retry : RPC_UNSAID;
}

/* NULL: the client has shown no valid token. */
const struct auth_token *client_token(const struct clients *clients, const struct client *client);
void clients_send(struct clients *clients, uint64_t client, const struct buffer *buffer,
                  struct after after);
/* Like clients_send, but avoids a copy if it can. `buffer` may be exchanged for an empty one. */
void clients_give(struct clients *clients, uint64_t client, struct buffer *buffer,
                  struct after after);
/* Pauses reading from the client while it is at a limit, and resumes it afterwards. */
void client_check_limits(struct clients *clients, struct client *client);
/* Call the first when a request begins, and the second when it is answered. An unanswered request
 * keeps a half-closed connection open. */
void client_owe_answer(struct client *client);
void client_answered(struct clients *clients, struct client *client);
/* Like client_owe_answer and client_answered, for a request that holds `bytes` of memory. A client
 * at its limits is paused. */
void client_charge(struct clients *clients, struct client *client, uint64_t bytes);
void client_discharge(struct clients *clients, struct client *client, uint64_t bytes);
/* Updates client->expected with the memory that a request has `taken`. `done` is false if the
 * request has failed. */
void client_measure(struct client *client, bool blind, uint64_t taken, bool done);
/* Counts an error for a client of this loop, and logs each error code at most once a second. */
void client_note_error(struct clients *clients, enum rpc_error error, const char *message,
                       uint64_t client);
/* Appends the answer to `top`, with as much as the client's token may see. */
void clients_pack_top(const struct clients *clients, const struct client *client,
                      struct buffer *packed);
void clients_sample(struct clients *clients, uint64_t client, struct top_request request);

/* Every answer to a client's request is counted here, once. */
static inline void clients_count_outcome(struct clients *clients, struct outcome outcome)
{
    clients->env->counters.requests[outcome.method][outcome.code]++;
    if (outcome.code != RPC_OK || clients->blame.suspect_count > 0)
        blame_note(clients, outcome);
}

/* Counts an answer with its latency, and logs it if it was slow (answers.c). Each handler calls
 * this when it answers, unless its method is for one key. */
void clients_count_answer(struct clients *clients, struct outcome outcome, uint64_t begun_us);
/* Counts a slow request, and returns whether the caller should log it. If so, `ret_unlogged` gets
 * the number of slow requests that were not logged since the last line. */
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
/* Closes all connections after a disk failure. The answers that waited for the disk are dropped,
 * and their clients would otherwise go on waiting. */
void clients_close_all(struct clients *clients);
/* Closes all connections, so that the clients say hello again. The connection `asking` is closed
 * only after its answers. */
void clients_make_reconnect(struct clients *clients, uint64_t asking);
void clients_fini(struct clients *clients);

/* Takes the content of client_auth_file. False: it cannot be used, and nothing changed. */
MUST_CHECK bool tokens_load(struct clients *clients, struct bytes text);
void tokens_reload(struct clients *clients, struct bytes text);
void tokens_reload_failed(struct clients *clients, struct bytes why);
void tokens_tick(struct clients *clients); /* closes connections that show no token */
/* Tells the driver if the client has a valid token or needs none. The driver then no longer closes
 * its connection to make room for others. */
void tokens_tell_driver(struct clients *clients, const struct client *client);

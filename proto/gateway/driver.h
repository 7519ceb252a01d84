/* SPDX-License-Identifier: Apache-2.0
 *
 * The core of the gateway, as its driver sees it: io/, or a fuzzer. In each turn the driver sets
 * `now_us`, reports what has happened, and calls gateway_run. */
#pragma once

#include "proto/gateway/gateway.h"
#include "proto/wire/auth.h"

struct shoal_register_request;

/* A tenant: all clients that present one token, and the handle of libshoal that they share. */
struct gateway_tenant {
    TAILQ_ENTRY(gateway_tenant) link;
    uint8_t digest[AUTH_DIGEST_SIZE];
    struct shoal *shoal;
    void *watcher; /* belongs to the driver */
    unsigned connections;
    /* A score that rises when the tenant's clients give up on requests, and falls with each other
     * reply (calls.c). */
    unsigned impatience;
    bool has_token;
    bool proven; /* a node has accepted its token, or it has no token */
    uint64_t opened_us, used_us;
};

struct gateway_driver {
    /* Opens a handle of libshoal with this token, which may be NULL, and stores it in
     * tenant->shoal. */
    bool (*open)(struct gateway *gateway, struct gateway_tenant *tenant, const char *token);
    void (*close)(struct gateway *gateway, struct gateway_tenant *tenant);
    /* Sends as much of `output` as the socket takes, and keeps reading if gateway_wants_input says
     * so. After GATEWAY_CLOSE, it shuts down the stream once all is sent. Returns false if the
     * connection is broken or has ended. */
    bool (*flush)(struct gateway_connection *connection);
    void (*hang_up)(struct gateway_connection *connection); /* closes and frees the socket */
    /* Cancels a wait for a change. Returns false if that is too late, so that the reply will still
     * come. */
    bool (*abandon)(struct gateway_tenant *tenant, uint64_t id);
    /* As shoal_register_submit, but ahead of all other requests; it may be NULL. */
    int (*submit_urgent)(struct shoal *shoal, const struct shoal_register_request *request,
                         uint64_t *ret_id);
    /* Tells the tenant's handle that callers give up after `patience_us` (libshoal's queue_hurry).
     * It may be NULL. */
    void (*hurry)(struct gateway_tenant *tenant, uint64_t patience_us, uint64_t until_us);
    /* Tells it of a command that has expired in the gateway (libshoal's expired_note). It may be
     * NULL. */
    void (*note_expired)(struct gateway_tenant *tenant, uint64_t timeout_ms, uint64_t now_us);
    void (*measure)(struct gateway *gateway); /* sets `handle_memory`; it may be NULL */
    void (*log)(const char *line);
    /* Calls `work`, but abandons it after `limit_us` of processor time. Returns the time that it
     * took, which is `limit_us` if it was abandoned. `shield(true)` protects a part of the work
     * from that. If the time runs out meanwhile, the work is abandoned at `shield(false)`. */
    uint64_t (*run_limited)(void (*work)(void *context), void *context, uint64_t limit_us);
    void (*shield)(bool on);
};

void gateway_init(struct gateway *gateway, const struct gateway_settings *settings,
                  const struct gateway_driver *driver);
void gateway_fini(struct gateway *gateway);

/* Registers a new client's connection. Returns NULL if there are too many connections. */
struct gateway_connection *gateway_accept(struct gateway *gateway, enum gateway_protocol_id id,
                                          void *socket);
const struct gateway_protocol *gateway_protocol(enum gateway_protocol_id id);

/* These report that bytes were read or written; `size` may be 0. */
void gateway_received(struct gateway_connection *connection, size_t size);
void gateway_sent(struct gateway_connection *connection, size_t size);
bool gateway_wants_input(const struct gateway_connection *connection);
void gateway_hang_up(struct gateway_connection *connection);

void gateway_take_replies(struct gateway_tenant *tenant); /* call it after shoal_step */
bool gateway_call_is_unwanted(uint64_t tag);              /* libshoal's `is_unwanted` callback */
void gateway_run(struct gateway *gateway);
/* Returns when gateway_run is next due. UINT64_MAX: never. */
uint64_t gateway_wake_us(const struct gateway *gateway);
/* Closes slow clients and unused handles. It is due each second, and more often during a stop. */
void gateway_sweep(struct gateway *gateway);
void gateway_stop(struct gateway *gateway);
bool gateway_has_stopped(const struct gateway *gateway);

size_t gateway_budget(const struct gateway_settings *settings); /* in bytes */
uint64_t gateway_connections_in_budget(const struct gateway_settings *settings);
size_t gateway_memory_used(const struct gateway *gateway);
/* While memory is tight, the driver keeps and reads as little as possible. */
bool gateway_memory_is_tight(const struct gateway *gateway);

/* The rest is only for the core's own files. */
void budget_settle(struct gateway_connection *connection); /* recounts its memory after a turn */
void budget_leave(struct gateway_connection *connection);  /* call it before it is freed */
uint64_t budget_wake_us(const struct gateway *gateway);
void budget_wake(struct gateway *gateway); /* lets the waiting connections ask for memory again */
/* Whether a connection has waited long for memory that others hold. */
bool budget_is_pressed(const struct gateway *gateway);
bool budget_holds_much(const struct gateway_connection *connection);
struct gateway_connection *budget_victim(const struct gateway *gateway);
/* Whether any Redis scripts wait for the next round of the event loop (redis/turn.c). */
bool redis_has_waiting_turns(const struct gateway *gateway);
void redis_turns_resume(struct gateway *gateway);
/* Begins the Redis transactions that can go on, and tells when to do so again (redis/claims.c). */
void redis_claims_run(struct gateway *gateway);
uint64_t redis_claims_wake_us(const struct gateway *gateway);
void redis_scripts_free(struct gateway *gateway);
void calls_end_due(struct gateway *gateway);
void calls_note_close(struct gateway_connection *connection);
/* Whether the connection has no token although the nodes require one. */
bool tenants_lack_token(const struct gateway_connection *connection);
void tenants_leave(struct gateway_connection *connection);
void tenants_sweep(struct gateway *gateway, bool all);
void connection_note_served(struct gateway_connection *connection);

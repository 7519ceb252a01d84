/* SPDX-License-Identifier: Apache-2.0
 *
 * The core of `shoal gateway`, as its protocols see it. It has no sockets: the driver (driver.h)
 * fills each connection's `input`, and sends its `output`. Everything runs in one thread.
 *
 * A protocol has one callback that does work, `advance`. It parses input, begins calls, and appends
 * the answers that are ready. The core calls it once in a turn if input has arrived, output was
 * sent, a call of the connection has ended, or the gateway has begun to stop.
 *
 * A call is one request to the cluster, or one pause. Its `done` runs exactly once, and never
 * inside the function that began it. A connection lives until all its calls have ended, even if its
 * client is gone. Only a wait for a change is cancelled when the client leaves. When the process
 * exits, the protocol's `end` runs even if calls are still under way. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/prng.h"
#include "proto/base/text.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_watch.h"
#include "proto/gateway/redis/refusals.h"
#include "proto/gateway/settings.h"
#include "proto/metrics/histogram.h"

#include <sys/queue.h>

enum {
    GATEWAY_REQUEST_SIZE_MAX = 16 << 20, /* a protocol refuses a larger request, and closes */
    GATEWAY_PIPELINE_MAX = 512,          /* a protocol pauses at this many unanswered requests */
    GATEWAY_OUTPUT_MAX = 1 << 20,        /* `advance` is not called while this much is unsent */
    GATEWAY_TENANTS_MAX = 128,           /* tokens in use at a time; each has a libshoal handle */
};

/* What `advance` returns, as bits. 0: the connection is idle. */
enum gateway_progress {
    GATEWAY_PARTIAL = 1 << 0, /* a request has arrived in part, and the rest must come soon */
    GATEWAY_WORKING = 1 << 1, /* requests are unanswered; a stop or half-close waits for them */
    GATEWAY_PAUSED = 1 << 2,  /* read no more for now; only together with GATEWAY_WORKING */
    GATEWAY_CLOSE = 1 << 3,   /* send `output` and close; `advance` is not called again */
};

struct gateway_connection;

struct gateway_protocol {
    const char *name; /* the label in metrics */
    /* The size of connection->state, which begins as zeroes. Idle connections have it too. */
    size_t state_size;
    /* The text for a client that exceeds the limit of connections. HTTP has none, because such a
     * client gets a `spare` connection. */
    const char *refusal;
    const char *needs_tls; /* the text for a client that connects without TLS */
    size_t output_max;     /* replaces GATEWAY_OUTPUT_MAX if it is larger */
    bool finishes_input;   /* requests that have arrived are carried out, even if the client left */
    /* Parses input, begins calls and writes answers. Returns bits of enum gateway_progress. If it
     * leaves input unparsed because `output` is full, it must return GATEWAY_WORKING. */
    unsigned (*advance)(struct gateway_connection *connection);
    /* Optional. It takes the place of `advance` once the socket is closed. */
    void (*orphaned)(struct gateway_connection *connection);
    void (*end)(struct gateway_connection *connection); /* frees what the state points to */
};

enum gateway_protocol_id { GATEWAY_HTTP, GATEWAY_REDIS, GATEWAY_PROTOCOLS };
extern const struct gateway_protocol http_protocol, redis_protocol;

/* The counters of one protocol. */
struct gateway_counters {
    uint64_t connections, accepted, refused, evicted, memory_waits;
    uint64_t requests, client_errors, server_errors;
    struct histogram latency_us;
};

/* Protocols may read the first group of fields, and draw from `prng`. */
#define GATEWAY_OTHER_CLUSTER                                                                      \
    "the nodes belong to another cluster than before; restart the gateway to serve that one"

struct gateway {
    const struct gateway_settings *settings;
    uint64_t now_us; /* shoal_now_us at the start of this turn */
    char date[32];   /* the time, as HTTP writes it */
    struct prng prng;
    bool stopping;
    bool other_cluster;           /* No node answers, because the cluster was formed anew. */
    bool nodes_answer;            /* some node has answered lately */
    bool guarded;                 /* the nodes that answered last require tokens */
    uint64_t certificate_until_s; /* Unix time; 0: no TLS */
    bool certificate_unusable;    /* the files have changed, and cannot be used */
    struct gateway_counters counters[GATEWAY_PROTOCOLS];
    size_t memory;        /* `input`, `output`, `unsent` and `held` of all connections */
    size_t handle_memory; /* the memory of libshoal's handles, as the driver has measured it */
    unsigned connection_count, spare_count, tenant_count;
    unsigned joint_gets; /* HTTP batches whose gets are under way as one batch (http/batch.c) */

    struct redis_keys *redis; /* what the Redis connections share */
    /* The state of Lua and the cached scripts, which outlive the Redis connections. It is NULL
     * until the first script. */
    struct redis_scripts *scripts;
    struct redis_refusals redis_refusals;

    const struct gateway_driver *driver;
    /* The gateway listens on more than the loopback address, so it serves clients only while the
     * nodes require tokens (`guarded`). */
    bool needs_guard;
    uint64_t stop_us;
    /* `unserved` has the connections that no node has served yet, oldest first. */
    TAILQ_HEAD(, gateway_connection) connections, unserved, spares, due;
    TAILQ_HEAD(, gateway_connection) waiting; /* connections that wait for memory, oldest first */
    /* The one connection that may exceed the limit for large requests, or NULL (budget.c). */
    struct gateway_connection *overdrawn;
    /* The memory that was in use when a connection was denied more. When the use falls below this,
     * the waiting connections ask again. */
    size_t refused_at;
    uint64_t retried_us;                                       /* when they last asked */
    TAILQ_HEAD(gateway_tenants, gateway_tenant) tenants;       /* most recently used first */
    STAILQ_HEAD(gateway_calls, gateway_call) pauses, refusals; /* oldest first */
};

/* A client's connection. Protocols use only the fields down to `gone`. */
struct gateway_connection {
    struct gateway *gateway;
    void *state;
    struct buffer input;  /* take from it with buffer_consume, once in each `advance` */
    struct buffer output; /* append to it, in `advance` or in a `done` */
    size_t held;          /* bytes that the protocol keeps elsewhere; it updates this itself */
    bool encrypted;
    bool spare;       /* it is beyond the limit of connections, and may only ask for monitoring */
    bool input_ended; /* the client has half-closed, and still gets its answers */
    bool gone;        /* the socket is closed: `advance` is not called again */

    const struct gateway_protocol *protocol;
    struct gateway_counters *counters;
    struct gateway_tenant *tenant;
    void *socket; /* belongs to the driver */
    TAILQ_ENTRY(gateway_connection) link, unserved_link, due_link, waiting_link;
    bool is_due, served, still_waits;
    /* While the connection waits for memory, this is the memory that it holds plus four times what
     * it has asked for (budget.c says why). Otherwise it is 0. */
    size_t wanted;
    uint64_t waiting_since_us;
    unsigned progress, calls;
    uint64_t wait_id; /* libshoal's id of its call that waits for a change; 0: none */
    /* `unsent` is the output that the driver has taken but not sent yet. `counted` is the
     * connection's share of gateway->memory. */
    size_t unsent, counted;
    /* The client is closed as too slow unless its request has arrived, and its answer is sent, by
     * these times. 0: no deadline. */
    uint64_t read_by_us, write_by_us;
    uint64_t opened_us, active_us;
    struct gateway_call *awaited; /* the call under way that has `is_awaited`; NULL: none */
    uint64_t closed_us;           /* when its input ended, or its socket was closed */
};

/* A protocol embeds a call in its request, and fills the first group of fields. The call may be
 * reused as soon as `done` is called, even from within `done`, which may also free it. */
struct gateway_call {
    struct gateway_connection *connection;
    /* The core calls this when the call has ended. `reply` is NULL after a pause. The core frees
     * the reply afterwards; to keep it, copy the struct and zero the original. */
    void (*done)(struct gateway_call *call, struct shoal_reply *reply);
    /* The client waits only for this call, so closing the connection means that it has given up on
     * it. */
    bool is_awaited;
    /* If the client gives up, the call fails, unless libshoal has sent it already. */
    bool is_optional;

    uint64_t began_us;
    STAILQ_ENTRY(gateway_call) link;
    uint64_t due_us; /* when a pause ends */
    int outcome;     /* why the request could not be submitted */
};

/* gateway_login makes the connection's later calls use this token. An empty token means none, as
 * for a new connection. Only the nodes can check a token, so the first call may fail as
 * `unauthorized`; send SHOAL_HELLO to test it. If the token is malformed, or too many are in use,
 * the connection is left without a token. */
enum gateway_login { GATEWAY_LOGIN_OK, GATEWAY_LOGIN_MALFORMED, GATEWAY_LOGIN_FULL };
MUST_CHECK enum gateway_login gateway_login(struct gateway_connection *connection,
                                            struct bytes token);

/* Whether a node has accepted the connection's token, and none has refused it since. */
bool gateway_token_is_proven(const struct gateway_connection *connection);
void gateway_token_was_refused(struct gateway_connection *connection);

/* Returns the handle of libshoal for the connection's token, which also serves for shoal_unix_ms.
 * Do not keep the pointer. Returns NULL if the connection cannot have a handle now; libshoal's
 * functions accept NULL. */
struct shoal *gateway_handle(struct gateway_connection *connection);

/* Begins a call with any of libshoal's submit functions, such as shoal_register_batch_submit. All
 * requests of a turn leave together. If libshoal refuses one, `done` gets a failure with
 * `may_apply` 0 and the code `overloaded`, `not_ready`, `unauthorized`, `too_large` or
 * `bad_request`. */
#define GATEWAY_SUBMIT(call, submit, request)                                                      \
    ((request)->tag = (uintptr_t)(call),                                                           \
     gateway_submitted((call), submit(gateway_handle((call)->connection), (request), NULL)))
void gateway_submitted(struct gateway_call *call, int outcome);

/* Begins a wait for a change, as the connection's only call. If the client leaves, the call may end
 * without its `done`. */
#define GATEWAY_WAIT(call, submit, request)                                                        \
    ((request)->tag = (uintptr_t)(call),                                                           \
     gateway_submitted((call), submit(gateway_handle((call)->connection), (request),               \
                                      &(call)->connection->wait_id)))

/* Returns the timeout of a request that does not name its own. */
static inline uint64_t gateway_timeout_us(const struct gateway *gateway)
{
    const uint32_t given_ms = gateway->settings->timeout_ms;

    return (uint64_t)(given_ms ? given_ms : SHOAL_TIMEOUT_MS_DEFAULT) * 1000;
}

/* Begins a call that sends nothing and ends after a short pause, so that a request can be repeated
 * then. */
void gateway_pause(struct gateway_call *call);
/* Lets the cluster know of a request that has expired in the gateway before it became a call. */
void gateway_note_expired(struct gateway_connection *connection);

/* Use these when another connection's call does this connection's work. From gateway_hold until
 * gateway_release, the connection counts as having a call of its own, and so is not freed. `served`
 * says that a node has carried out the work. */
void gateway_hold(struct gateway_connection *connection);
void gateway_release(struct gateway_connection *connection, bool served);

/* Schedules a turn for the connection in gateway_run. */
void gateway_touch(struct gateway_connection *connection);

/* gateway_has_room returns whether the connection may use `more` additional bytes. If it may, add
 * them to `held` at once. If not, keep nothing new; `advance` is called again when memory has been
 * freed, and must then ask again. Pass GATEWAY_TO_FINISH if the connection cannot free the memory
 * that it holds until it gets more. */
enum gateway_need { GATEWAY_TO_BEGIN, GATEWAY_TO_FINISH };
MUST_CHECK bool gateway_has_room(struct gateway_connection *connection, size_t more,
                                 enum gateway_need need);
/* Updates the count of the connection's memory. Call it when `held` or `output` has grown outside
 * `advance`, so that the same room is not granted to other connections. */
void gateway_count_memory(struct gateway_connection *connection);
/* Call it after gateway_has_room has returned false. If it returns true, the protocol should stop
 * waiting, and refuse the request if that has not begun. */
bool gateway_has_waited_too_long(const struct gateway_connection *connection);
/* Returns the most memory that one request may need. A larger request is refused. */
size_t gateway_room_max(const struct gateway *gateway);
/* Returns the size limit of an answer that has many keys. */
size_t gateway_answer_max(const struct gateway *gateway);

/* Call it when a request has arrived completely. It clears the read deadline, so that the next
 * request gets the full time to arrive. */
void gateway_request_began(struct gateway_connection *connection);

enum gateway_result { GATEWAY_DONE, GATEWAY_CLIENT_ERROR, GATEWAY_SERVER_ERROR };
/* Counts a request's answer in the metrics. `began_us` is gateway->now_us at the request's
 * start. */
void gateway_request_ended(struct gateway_connection *connection, enum gateway_result result,
                           uint64_t began_us);

void gateway_metrics(const struct gateway *gateway, struct buffer *text); /* for Prometheus */

/* SPDX-License-Identifier: Apache-2.0
 *
 * The core of `shoal gateway`, as its protocols see it. It has no sockets: the driver (driver.h)
 * fills each connection's `input`, and sends its `output`. All runs in one thread.
 *
 * A protocol has one callback that does work, `advance`. It parses input, begins calls, and appends
 * the answers that are ready. The core calls it once in a turn if input has arrived, output was
 * sent, a call of the connection has ended, or the gateway has begun to stop.
 *
 * A call is one request to the cluster, or one pause. Its `done` runs exactly once, and never
 * inside the function that began it. A connection lives until all its calls have ended, even if its
 * client is gone. Only a wait is cancelled then. When the process ends, `end` runs with calls left.
 */
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/prng.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_watch.h"
#include "proto/gateway/settings.h"
#include "proto/gateway/text.h"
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
    /* Sent to a client beyond the limit of connections. HTTP uses spare connections instead. */
    const char *refusal;
    const char *needs_tls; /* is sent to a client that omits TLS */
    size_t output_max;     /* replaces GATEWAY_OUTPUT_MAX if it is larger */
    bool finishes_input;   /* requests that have arrived are carried out, even if the client left */
    /* If it leaves input unparsed because `output` is full, it returns GATEWAY_WORKING. */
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
struct gateway {
    const struct gateway_settings *settings;
    uint64_t now_us; /* shoal_now_us at the start of this turn */
    char date[32];   /* the time, as HTTP writes it */
    struct prng prng;
    bool stopping;
    bool nodes_answer;            /* some node has answered lately */
    bool guarded;                 /* the nodes that answered last require tokens */
    uint64_t certificate_until_s; /* Unix time; 0: no TLS */
    bool certificate_unusable;    /* the files have changed, and cannot be used */
    struct gateway_counters counters[GATEWAY_PROTOCOLS];
    size_t memory;        /* `input`, `output`, `unsent` and `held` of all connections */
    size_t handle_memory; /* of libshoal's handles; the driver measures it */
    unsigned connection_count, spare_count, tenant_count;

    struct redis_keys *redis;      /* what the Redis connections share */
    struct redis_scripts *scripts; /* it outlives those connections; NULL until the first script */
    bool has_named_non_atomic;     /* the log has suggested --redis-non-atomic */

    const struct gateway_driver *driver;
    bool needs_guard; /* it listens beyond loopback, so it serves only if `guarded` */
    uint64_t stop_us;
    /* `unserved` has the connections that no node has served yet, oldest first. */
    TAILQ_HEAD(, gateway_connection) connections, unserved, spares, due;
    TAILQ_HEAD(, gateway_connection) waiting; /* for memory, the longest first */
    struct gateway_connection *overdrawn;     /* it may use more than its share (budget.c) */
    /* The memory in use when a connection was refused. Below that, the waiting ones ask again. */
    size_t refused_at;
    uint64_t retried_us;                                       /* when they last asked */
    TAILQ_HEAD(gateway_tenants, gateway_tenant) tenants;       /* the one used last is first */
    STAILQ_HEAD(gateway_calls, gateway_call) pauses, refusals; /* oldest first */
};

/* Protocols use the first group of fields. */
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
    void *socket; /* the driver's */
    TAILQ_ENTRY(gateway_connection) link, unserved_link, due_link, waiting_link;
    bool is_due, served, still_waits;
    size_t wanted; /* how much memory it waits for, as budget.c weighs it; 0: none */
    uint64_t waiting_since_us;
    unsigned progress, calls;
    uint64_t wait_id;       /* libshoal's, if its call waits for a change; else 0 */
    size_t unsent, counted; /* bytes that the driver holds; its share of gateway->memory */
    uint64_t read_by_us, write_by_us; /* deadlines of a slow client; 0: none */
    uint64_t opened_us, active_us;
    struct gateway_call *awaited; /* the call under way that has `is_awaited`; NULL: none */
    uint64_t closed_us;           /* when its input ended, or its socket was closed */
};

/* A protocol embeds a call in its request, and fills the first group of fields. The call may be
 * reused as soon as `done` is called, even from within `done`, which may also free it. */
struct gateway_call {
    struct gateway_connection *connection;
    /* `reply` is NULL after a pause. The core ends the reply afterwards; to keep it, copy the
     * struct and zero the original. */
    void (*done)(struct gateway_call *call, struct shoal_reply *reply);
    bool is_awaited; /* its client waits for nothing else, so a close says that it has given up */
    /* If the client gives up, the call fails, unless libshoal has sent it already. */
    bool is_optional;

    uint64_t began_us;
    STAILQ_ENTRY(gateway_call) link;
    uint64_t due_us; /* of a pause */
    int outcome;     /* of a refusal */
};

/* Later calls of the connection use this token's rights; empty: no token, as at the start. Only the
 * nodes judge a token, so its first call may fail as `unauthorized`: SHOAL_HELLO tests it. If
 * it cannot be a token, or too many are in use, the connection is left without a token. */
enum gateway_login { GATEWAY_LOGIN_OK, GATEWAY_LOGIN_MALFORMED, GATEWAY_LOGIN_FULL };
MUST_CHECK enum gateway_login gateway_login(struct gateway_connection *connection,
                                            struct bytes token);

/* Whether a node has accepted the connection's token, and none has refused it since. */
bool gateway_token_is_proven(const struct gateway_connection *connection);
void gateway_token_was_refused(struct gateway_connection *connection);

/* The handle with the connection's rights, also for shoal_unix_ms. Do not keep it. NULL: there is
 * none now; libshoal's functions accept that. */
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

/* Begins a call that only waits briefly, before a repeat. */
void gateway_pause(struct gateway_call *call);

/* These two are for a connection whose work is done by another connection's call. Between them it
 * counts as having a call of its own. `served` says that a node has served the work. */
void gateway_hold(struct gateway_connection *connection);
void gateway_release(struct gateway_connection *connection, bool served);

void gateway_touch(struct gateway_connection *connection); /* it gets a turn in gateway_run */

/* Whether the connection may hold `more` bytes than it does. If so, add them to `held` at once. If
 * not, keep nothing new: `advance` is called when memory has been freed, and must ask again.
 * GATEWAY_TO_FINISH says that the connection cannot give back what it holds until it gets more. */
enum gateway_need { GATEWAY_TO_BEGIN, GATEWAY_TO_FINISH };
MUST_CHECK bool gateway_has_room(struct gateway_connection *connection, size_t more,
                                 enum gateway_need need);
/* Call it when `held` or `output` has grown outside `advance`, so that others do not get that room.
 */
void gateway_count_memory(struct gateway_connection *connection);
/* Call it after gateway_has_room has returned false. True: a request that has not begun should now
 * be refused. */
bool gateway_has_waited_too_long(const struct gateway_connection *connection);
size_t gateway_room_max(const struct gateway *gateway); /* a request that needs more is refused */
/* the limit on an answer with many keys */
size_t gateway_answer_max(const struct gateway *gateway);

/* Call it for each request that has arrived whole: the next one gets its own time to arrive. */
void gateway_request_began(struct gateway_connection *connection);

enum gateway_result { GATEWAY_DONE, GATEWAY_CLIENT_ERROR, GATEWAY_SERVER_ERROR };
/* Counts a request's answer in the metrics. `began_us` is gateway->now_us at the request's
 * start. */
void gateway_request_ended(struct gateway_connection *connection, enum gateway_result result,
                           uint64_t began_us);

void gateway_metrics(const struct gateway *gateway, struct buffer *text); /* for Prometheus */

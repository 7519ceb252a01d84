/* SPDX-License-Identifier: Apache-2.0
 *
 * The client machine: everything of libshoal that decides. Pure: it has no socket and no clock;
 * proto/client/io drives it, and the tests do.
 *
 * It dials nodes when there is work, greets them with `hello` (a stopped process accepts
 * connections too), asks one for the layout, and sends each request to an owner of its key: writes
 * and registers to the first owner, reads to the owners in turn, unless pick.h knows better. Where
 * no owner answers, any node will do: it hands the request on. A node that is silent while it owes
 * answers is asked with `ping`, and given up a second later.
 *
 * What is repeated, unless a request says `once`: reads, when their link breaks; writes, only under
 * their request id and with `retry`, when their link breaks or the coordinator is
 * `unknown`; both, when a node is `not_ready`, or refuses for a reason that another node may not
 * have. Nothing is repeated after its deadline, nor more than PENDING_ATTEMPTS_MAX times unless the
 * node says that a retry will soon help. */
#pragma once

#include "proto/base/map.h"
#include "proto/client/lib/endpoint.h"
#include "proto/client/lib/pending.h"
#include "proto/client/lib/regions/state.h"
#include "proto/client/lib/route.h"
#include "proto/client/lib/scan.h"
#include "proto/client/shoal_follow.h"
#include "proto/client/shoal_watch.h"

enum {
    CLIENT_DIAL_US = 2000 * 1000,    /* to connect */
    CLIENT_GREET_US = 1000 * 1000,   /* to answer the greeting */
    CLIENT_SECURE_US = 10000 * 1000, /* for the TLS handshake and the greeting, as a node allows */
    /* A link that owes answers is probed with a ping after this much silence. */
    CLIENT_SILENCE_US = 300 * 1000,
    CLIENT_PROBE_US = 1000 * 1000, /* to answer the probe */
    /* Requests for registers try another node when a probe has been unanswered for this long. */
    CLIENT_DIVERT_US = 200 * 1000,
    CLIENT_IDLE_US = 1000 * 1000, /* a link that was idle so long may have been dropped */
    CLIENT_NEXT_US = 500 * 1000,  /* to connect or greet, while a name has untried addresses */
    /* The client waits this long past a request's deadline, because the answer may be on its
     * way. */
    CLIENT_GRACE_US = 500 * 1000,
    CLIENT_PAUSE_US = 20 * 1000,   /* before the first repetition; doubles */
    CLIENT_LAYOUT_US = 500 * 1000, /* between two questions for the layout */
    /* A request triggers a refresh of a layout that is older than this. */
    CLIENT_REFRESH_US = 30000 * 1000,
    CLIENT_REFRESH_SOON_US = 2000 * 1000, /* the same for a layout that lacks addresses */
    /* For this long after a node has refused a request, other nodes are preferred. */
    CLIENT_SHUN_US = 5000 * 1000,
    /* A request waits at most this long for a better node that is being dialled. */
    CLIENT_PATIENCE_US = 250 * 1000,
    CLIENT_CLUSTER_ID_SIZE = 17,
    CLIENT_ZONE_SIZE = 64,
    /* A register keeps 128 outcomes, so writes in greater number would push out each other's. */
    CLIENT_REGISTER_WRITES_MAX = 64,
    CLIENT_GATES = 4096,
    CLIENT_DIALS_MAX = 3, /* in each CLIENT_SILENCE_US, while no node answers */
};

enum client_effect_kind {
    CLIENT_DIAL = 1, /* link, attempt: connect, then CLIENT_CONNECTED or CLIENT_CLOSED */
    CLIENT_SEND,     /* link: client_output has bytes; stays so until client_sent took them all */
    CLIENT_HANG_UP,  /* link: close it, say nothing */
};

struct client_effect {
    enum client_effect_kind kind;
    uint64_t link;
    unsigned attempt; /* which of several addresses of one name to take */
};

/* All zeroes is an empty list. */
struct client_effects {
    unsigned count, capacity;
    struct client_effect *at;
};

enum client_event_kind {
    CLIENT_CONNECTED = 1, /* link */
    CLIENT_BYTES,         /* link, bytes */
    CLIENT_CLOSED,        /* link, reason: it could not connect, or the peer or the system closed */
    CLIENT_TICK,          /* client_wake_us is reached */
    CLIENT_ACCEPTED,      /* link: TLS begins, and CLIENT_CONNECTED follows the handshake */
};

struct client_event {
    enum client_event_kind kind;
    uint64_t now_us; /* monotonic */
    uint64_t link;
    struct bytes bytes;
    const char *reason;    /* CLOSED: a phrase: "refused the connection" */
    enum rpc_reason cause; /* CLOSED: the same for programs, if TLS has failed */
};

struct client_config {
    const char *const *nodes; /* "host:port" */
    unsigned node_count;
    unsigned lanes; /* links to each node, at least 1 */
    bool routing;
    const char *token;                /* shown to each node; copied; NULL: none */
    uint8_t entropy[REQUEST_ID_SIZE]; /* drawn by the driver: request ids grow from here */
    uint64_t epoch_us;                /* the Unix time at which `now_us` was 0 */
};

/* Public so that it can be embedded; its fields are the machine's own. */
struct client {
    bool routing;
    char *token;                             /* NULL: none */
    char cluster_id[CLIENT_CLUSTER_ID_SIZE]; /* "": not known yet */
    uint64_t timestamp_us;                   /* the next lww write must exceed it */
    struct endpoints endpoints;
    struct pending_table pending;
    struct route route;
    struct regions regions;
    uint8_t entropy[REQUEST_ID_SIZE];
    uint64_t request_serial;
    struct callers callers;
    uint8_t gates[CLIENT_GATES]; /* writes under way, by the hash of their register */
    struct map overwriters;      /* 1 + the last slot in a key's line (overwrites.h) */
    unsigned turn;               /* whose turn it is, where any node will do */
    unsigned layout_turn;        /* the endpoint that is asked for the layout next */
    uint64_t refresh_us;         /* from then on, a request triggers a refresh of the layout */
    uint64_t layout_us;          /* the layout is not requested before this time */
    bool layout_wanted;
    /* The layout came from an unfit node, so it is requested again when a fit node is connected. */
    bool layout_is_from_unfit;
    char zone[CLIENT_ZONE_SIZE];          /* "": none */
    enum consistency level;               /* for requests that name none; CONSISTENCY_NONE: none */
    uint64_t round_trip_us;               /* the shortest time in which the region has answered */
    uint64_t look_us, ping_us;            /* health.h; UINT64_MAX: nothing is due */
    bool ignores_unfit, ignores_slow;     /* too many nodes ail to avoid them (health.h) */
    bool has_room;                        /* a link's output is no longer full (queue.h) */
    uint32_t answers;                     /* the number of answers so far; wraps around */
    uint64_t patience_us, hurry_until_us; /* see queue_hurry; 0: callers wait for their timeouts */
    /* Optional. True: the caller of this unsent request has left, so it fails at once. */
    bool (*is_unwanted)(uint64_t tag);
    uint64_t wake_us; /* not later than anything else is due */
};

/* SHOAL_E_NODES, or 0. */
MUST_CHECK int client_init(struct client *client, const struct client_config *config);
void client_fini(struct client *client);

/* As shoal_expect_cluster. */
MUST_CHECK int client_expect_cluster(struct client *client, const char *cluster_id);

/* As shoal_set_zone. */
MUST_CHECK int client_set_zone(struct client *client, const char *zone);

/* Submits a request. Returns 0, an outcome of enum shoal_outcome, or -ENOMEM. */
MUST_CHECK int client_submit(struct client *client, const struct shoal_request *request,
                             uint64_t now_us, struct client_effects *effects, uint64_t *ret_id);
MUST_CHECK int client_submit_batched(struct client *client, const struct shoal_request *request,
                                     uint64_t now_us, struct client_effects *effects,
                                     uint64_t *ret_id);

/* An urgent request goes before all others. A hidden one is urgent too. */
enum client_manner { CLIENT_ALONE, CLIENT_BATCHED, CLIENT_URGENT, CLIENT_HIDDEN };
MUST_CHECK int client_submit_register_as(struct client *client,
                                         const struct shoal_register_request *request,
                                         enum client_manner manner, uint64_t now_us,
                                         struct client_effects *effects, uint64_t *ret_id);

MUST_CHECK static inline int client_submit_register(struct client *client,
                                                    const struct shoal_register_request *request,
                                                    uint64_t now_us, struct client_effects *effects,
                                                    uint64_t *ret_id)
{
    return client_submit_register_as(client, request, CLIENT_ALONE, now_us, effects, ret_id);
}

/* The same for a lock. The reply is left in the list `hidden`, where client_take does not look. */
MUST_CHECK static inline int client_submit_hidden(struct client *client,
                                                  const struct shoal_register_request *request,
                                                  uint64_t now_us, struct client_effects *effects,
                                                  uint64_t *ret_id)
{
    return client_submit_register_as(client, request, CLIENT_HIDDEN, now_us, effects, ret_id);
}

MUST_CHECK int client_submit_change(struct client *client,
                                    const struct shoal_change_request *request, uint64_t now_us,
                                    struct client_effects *effects, uint64_t *ret_id);
MUST_CHECK int client_submit_follow(struct client *client,
                                    const struct shoal_follow_request *request, uint64_t now_us,
                                    struct client_effects *effects, uint64_t *ret_id);
MUST_CHECK int client_submit_scan(struct client *client, const struct shoal_scan_request *request,
                                  uint64_t now_us, struct client_effects *effects,
                                  uint64_t *ret_id);
MUST_CHECK int client_submit_wait(struct client *client, const struct shoal_watch_request *request,
                                  bool hidden, uint64_t now_us, struct client_effects *effects,
                                  uint64_t *ret_id);
void client_step(struct client *client, const struct client_event *event,
                 struct client_effects *effects);
uint64_t client_wake_us(const struct client *client); /* UINT64_MAX: nothing will be due */

/* Returns the address of a link's node, which is valid until the next step. Returns NULL if the
 * link has been given up. */
const char *client_address(const struct client *client, uint64_t link);

/* The driver reports how many addresses the link's host name has. An effect's `attempt` selects one
 * of them. */
void client_resolved(struct client *client, uint64_t link, unsigned addresses);

/* The driver reports that a name lookup has blocked it for this long. Dials get that much more
 * time. */
void client_blocked(struct client *client, uint64_t blocked_us);

/* client_output returns the link's unsent bytes, and the driver reports with client_sent how many
 * of them it has sent. */
struct bytes client_output(const struct client *client, uint64_t link);
void client_sent(struct client *client, uint64_t link, size_t size, uint64_t now_us);
/* The driver reports that the link's socket is full. */
void client_clogged(struct client *client, uint64_t link);

/* Takes the reply to one request (`id` 0: to any); false: there is none yet. */
bool client_take(struct client *client, uint64_t id, struct shoal_reply *ret_reply);
/* Takes the reply to any request from `id` on. */
bool client_take_since(struct client *client, uint64_t id, struct shoal_reply *ret_reply);
unsigned client_under_way(const struct client *client); /* without those that are done */

void client_effects_fini(struct client_effects *effects);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The client machine's table of nodes and of the links to them. Who is tried next, how long a
 * node that failed is left alone, which link of a node is the least busy. Pure bookkeeping: the
 * machine (client.h) sends and receives. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/round_trip.h"
#include "proto/client/shoal.h"
#include "proto/wire/remote_clock.h"
#include "proto/wire/rpc.h"

enum {
    ENDPOINTS_MAX = 1024 + SHOAL_NODES_MAX,
    ENDPOINT_PIPELINE_MAX = 512, /* requests under way on one link; servers stop at 1,024 */
    ENDPOINT_URGENT_MAX = 768,   /* the same for a lock's request */
    ENDPOINT_PIPELINE_BYTES_MAX = 4 << 20, /* their bytes; servers stop at 8 MiB */
    ENDPOINT_OUTPUT_SIZE = 64 << 10,       /* at which a new link is full (queue.h) */
    ENDPOINT_BACKOFF_US_MIN = 100 * 1000,
    ENDPOINT_BACKOFF_US_MAX = 3200 * 1000,
    ENDPOINT_REASON_SIZE = 320,
    LINK_SLOT_BITS = 17,        /* of a link's id */
    ENDPOINT_ADDRESSES_MAX = 8, /* of one name; more are tried, but not waited for */
    /* A node is hopeless when each of its addresses has failed this many times. */
    ENDPOINT_ROUNDS = 2,
};

enum link_state {
    LINK_NONE,
    LINK_DIALLING, /* the driver connects */
    LINK_GREETING, /* connected, perhaps to a stopped process or to another cluster */
    LINK_UP,
};

/* The answer that a link in LINK_GREETING waits for (greeting.h). */
enum greeting_step { GREETING_CLUSTER, GREETING_TOKEN, GREETING_LAYOUT, GREETING_REGIONS };

/* Why a link was sent the ping that it has not answered yet (health.h). */
enum link_ping { LINK_PING_NONE, LINK_PING_CHECK, LINK_PING_RECOVERY };

/* The batch that was begun last in a link's output (batches/gather.h). */
struct link_batch {
    uint32_t msgid;
    enum rpc_method method; /* of its keys */
    bool force;
    uint32_t timeout_ms; /* of its first key */
    unsigned count;
    size_t bucket_at, bucket_size; /* in `out`; the head of the array of keys follows */
    size_t tail_size;              /* of the options behind that array */
    size_t end;                    /* in `out`; 0: the driver has begun to send it */
};

/* The recent answers of a link, while they are large (queue.h). */
struct link_answers {
    size_t size; /* a moving average; 0: they are small */
    uint64_t since_us;
    unsigned count, before; /* since then, and in the period before */
};

struct link {
    uint64_t id; /* 0: none; never used twice */
    enum link_state state;
    uint64_t since_us;  /* when it entered this state */
    uint64_t heard_us;  /* last byte from it, or the moment it was given work after being idle */
    uint64_t probe_us;  /* when the unanswered probe was sent; 0: there is none */
    uint64_t secure_us; /* TLS: until then the node may take for the handshake and the greeting */
    unsigned under_way, under_way_max;
    unsigned quarters_max; /* another limit of `under_way`, times four (queue_hurry) */
    struct link_answers answers;
    uint64_t under_way_bytes;
    /* How many of the requests under way wait for a change. Their bytes are not counted. */
    unsigned waits;
    /* When the link was probed, all of its requests were waiting for a change. */
    bool routine_probe;
    bool knows_waits, takes_read_deadlines;
    bool layout_asked;
    struct remote_clock clock;
    uint64_t clock_asked_us; /* 0: no question is open */

    /* An answer came late, so the next health_look checks the node with a ping. */
    bool late;
    enum link_ping ping;
    uint64_t ping_us; /* when the last one was sent */
    unsigned looks;   /* the runs of health_look since that ping */
    uint64_t busy_us; /* until then, large messages may delay a ping */

    enum greeting_step step;
    bool tells_cluster;                 /* its `hello` has the key `cluster_id` */
    bool verified;                      /* it belongs to the handle's cluster */
    bool read_only;                     /* the token allows no writes */
    struct buffer buckets;              /* packed: each name, and its enum bucket_trait */
    char refusal[ENDPOINT_REASON_SIZE]; /* why the greeting failed; "": it did not */
    bool unauthorized;                  /* because of the token */
    bool foreign;                       /* because of its region */
    enum rpc_reason cause;              /* of its failure */
    bool tells_region;                  /* its `hello` has the key `region` */
    bool region_serves;                 /* its region is not being added or removed */
    bool retired;                       /* the handle has left its region: it gets no requests */

    bool takes_batches; /* its `hello` names the methods */
    bool takes_register_batches;
    struct link_batch batch;
    struct buffer batched; /* the msgids in the batches that have no answer yet */

    bool announced; /* the driver knows that `out` has bytes */
    bool clogged;   /* its socket has refused the last of them */
    size_t out_size_max;
    uint64_t written_us; /* when a request was last added to `out` */
    size_t need;         /* bytes `in` must have before it is worth looking again */
    struct buffer in, out;
};

/* Whether a node is unfit or slow, and when to check for its recovery (health.h). */
struct node_health {
    bool unfit, slow;
    bool cut_off;         /* the reason for `unfit` */
    unsigned quick_pings; /* in a row */
    uint64_t ping_us;     /* the earliest time for the next recovery ping */
    uint64_t pause_us;    /* the delay before the first recovery ping */
    uint64_t recovered_us;
};

static inline bool health_ails(const struct node_health *health)
{
    return health->unfit || health->slow;
}

struct endpoint {
    char address[SHOAL_NODE_SIZE]; /* "": this slot in the table is free */
    bool seed;                     /* named by the user: never forgotten */
    bool member;                   /* in the layout */
    bool near;                     /* in the client's zone */
    uint64_t zone;                 /* a hash of its name */
    /* The shortest time in which it has answered, and in which any node of its zone has. */
    uint64_t shortest_us, zone_shortest_us;
    struct node_health health;
    unsigned dials;
    unsigned addresses;     /* how many its name is known to have */
    unsigned failures;      /* since it last answered */
    uint64_t failed_us;     /* the time of the last failure */
    uint64_t retry_us;      /* it is not dialled before this time */
    bool unauthorized;      /* it failed by refusing this client */
    uint64_t shunned_us[2]; /* until then reads [0] and writes [1] prefer other nodes */
    char reason[ENDPOINT_REASON_SIZE];
    enum rpc_reason cause;          /* the same for programs */
    char region[SHOAL_REGION_SIZE]; /* as it told last; "": not known */
    struct round_trip round_trip;   /* sampled only in a cluster of several regions */
    struct link *links;             /* [lanes] */
};

struct endpoints {
    unsigned count; /* slots in use or free again */
    unsigned lanes; /* links per endpoint; the last is only for locks */
    uint64_t serial;
    struct endpoint *at;
};

void endpoints_init(struct endpoints *endpoints, unsigned lanes);
void endpoints_fini(struct endpoints *endpoints);

/* Whether the text is "host:port" or "[v6]:port", printable, and fits. */
bool endpoint_address_valid(const char *address);

/* Takes "shoals://" or "shoal://" off a node as users name it. The first sets *ret_tls. */
const char *endpoint_without_scheme(const char *node, bool *ret_tls);

/* The index of an address, which is added if it is new; -1: the table is full. */
int endpoints_add(struct endpoints *endpoints, const char *address);
void endpoint_forget(struct endpoints *endpoints, unsigned index); /* its links must be gone */

/* Returns the link with this id, or NULL if it is gone. `ret_index` gets the index of its
 * endpoint. */
struct link *endpoints_link(const struct endpoints *endpoints, uint64_t id, unsigned *ret_index);

/* The least busy link that is up and has room; NULL: none. */
struct link *endpoint_ready(const struct endpoints *endpoints, unsigned index);
/* The same for a lock's request: an idle link, else the one for locks, else even a full one. */
struct link *endpoint_urgent(const struct endpoints *endpoints, unsigned index);
struct link *endpoint_lock_link(const struct endpoints *endpoints, unsigned index);
bool link_is_ready(const struct link *link); /* whether or not it is full */
/* A link that should be dialled now, because the node has none that is idle, no dial to it is
 * under way and it is not being left alone; NULL: none. */
struct link *endpoint_spare(const struct endpoints *endpoints, unsigned index, uint64_t now_us);

/* Whether it has a link for all requests, up or on its way. */
bool endpoint_open(const struct endpoints *endpoints, unsigned index);
/* Whether it failed again and again, at each of its addresses. */
bool endpoint_hopeless(const struct endpoints *endpoints, unsigned index);
/* The time since which every node was tried in vain; 0: there is still hope. `ret_index` is the one
 * that failed last, or one that has refused the token. */
uint64_t endpoints_hopeless_since(const struct endpoints *endpoints, int *ret_index);
/* A node of another cluster, if most nodes are such; else NULL. */
const struct endpoint *endpoints_stranger(const struct endpoints *endpoints);

static inline bool link_is_full(const struct link *link)
{
    return link->state == LINK_UP && link->out.size >= link->out_size_max;
}

/* Links that exist at the same time have different slots, which are small numbers. */
static inline unsigned link_slot(uint64_t id)
{
    return id & ((1U << LINK_SLOT_BITS) - 1);
}

void link_dial(struct endpoints *endpoints, unsigned index, struct link *link, uint64_t now_us);
void link_reset(struct link *link);                               /* to LINK_NONE */
void link_take_off(struct link *link, uint64_t size, bool waits); /* uncounts one request */

/* Returns the time that is added to waits for a node to allow for its distance: two round trips. */
static inline uint64_t endpoint_far_us(const struct endpoint *endpoint)
{
    return 2 * (uint64_t)round_trip_far_ms(&endpoint->round_trip) * 1000;
}

/* Forgets its failures, so that it may be dialled at once. */
static inline void endpoint_forgive(struct endpoint *endpoint)
{
    endpoint->failures = 0;
    endpoint->retry_us = 0;
}

/* Notes a failure: the node is left alone for a while, longer each time, once each of its
 * addresses was tried. */
void endpoint_failed(struct endpoint *endpoint, const char *reason, uint64_t now_us);

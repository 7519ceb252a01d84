/* SPDX-License-Identifier: Apache-2.0
 *
 * The simulated clients, each with one request at a time. A client either keeps its own connection
 * to any node, or shares one handle of libshoal, which then has pipelined requests. workload_draw.c
 * draws the requests. Every answer is written into the ledger and checked. */
#pragma once

#include "proto/wire/rpc.h"
#include "tests/sim/checkers/levels.h"
#include "tests/sim/driver/driver.h"
#include "tests/sim/regions/clients.h"
#include "tests/sim/world/library.h"
#include "tests/sim/world/listings.h"

enum {
    WORKLOAD_CLIENTS = 6,
    WORKLOAD_LIBRARY_ENDPOINT = DRIVER_ENDPOINTS + WORKLOAD_CLIENTS - 1,
    WORKLOAD_NEXT = DRIVER_KIND_END, /* a client begins its next request; or sends one again */
    WORKLOAD_LATE,                   /* a request should have been answered by now */
    WORKLOAD_LIBRARY,                /* libshoal has something to do */
    WORKLOAD_KIND_END
};

/* How the clients behave in this run; drawn by seed. */
struct workload_style {
    uint32_t pause_us_max; /* between two requests of a client */
    uint32_t get_per_million, delete_per_million;
    uint32_t blind_per_million;  /* of writes to keys that are not strict */
    uint32_t bare_per_million;   /* puts that replace nothing: siblings */
    uint32_t retry_per_million;  /* of writes that failed and may have happened */
    uint32_t stray_per_million;  /* requests that go to another node than the last */
    uint32_t odd_per_million;    /* requests with n, r, w, ... other than the defaults */
    uint32_t borrow_per_million; /* contexts that another client was given */
    unsigned keys;               /* how many are used */
    size_t value_size_max;
    bool rests; /* each key is written, then deleted or not, then only read for a while */
    uint32_t timeout_ms_max;
    unsigned library_clients;   /* the last ones share one handle of libshoal */
    uint32_t ttl_per_million;   /* of puts to loose keys */
    uint32_t scan_per_million;  /* of the gets of clients with their own connection */
    uint32_t list_per_million;  /* of those gets: listings and drops */
    uint32_t mixed_per_million; /* requests with last-write-wins to loose keys */
    bool batches;               /* most requests are keys of get_many, put_many and delete_many */
};

/* A request is this key of so many. With 0 keys it is in no batch. */
struct workload_batch {
    unsigned keys, index;
    unsigned other_gets[LEDGER_KEYS]; /* the gets that surround it, by key */
};

struct workload_client {
    unsigned index, endpoint, node, site;
    unsigned loop;         /* whose port it uses, from 1 on; 0: any */
    network_stream stream; /* 0: none */
    struct buffer input;
    struct buffer contexts[LEDGER_KEYS]; /* the latest context of each key */
    bool busy;
    bool shares;  /* the workload's handle of libshoal */
    bool retries; /* sends its request again when it may have failed */
    unsigned op;
    uint32_t attempt; /* of all its requests: the message id */
    uint64_t sent_us;
    struct rpc_request request; /* the one under way; views into the buffers below */
    struct buffer value, context;
    struct workload_batch batch;
    struct sim_listing listing;
    bool asks;            /* for a status */
    struct buffer status; /* packed: the latest answer */
};

struct workload {
    struct heap *heap;
    struct network *network;
    struct driver *driver;
    struct checker *checker;
    struct prng prng;
    struct workload_style style;
    struct region_clients regions;
    struct level_draws levels;
    struct workload_client clients[WORKLOAD_CLIENTS];
    struct library *library; /* NULL: none */
    unsigned library_seed;   /* the node it was told of */
    unsigned library_node;   /* the node it has last heard from */
    unsigned targets;        /* the machines that plain clients ask, by bit */
    unsigned lonely; /* a machine that is cut off, by bit: it gets many writes with `w: 1` */
    bool faultless;  /* no request may fail for want of nodes */
    bool slow;       /* clients pause longer than their style says */
    bool drawing;    /* clients go on by themselves */
    uint64_t done, failed, unknown; /* requests */
    uint64_t slowest_us;
};

void workload_init(struct workload *workload, struct driver *driver, struct checker *checker,
                   const struct workload_style *style, uint64_t seed);
void workload_fini(struct workload *workload);

/* Every client begins, or none begins anything more. */
void workload_start(struct workload *workload);
void workload_stop(struct workload *workload);
bool workload_idle(const struct workload *workload);

void workload_event(struct workload *workload, const struct heap_event *event);
void workload_network(struct workload *workload, const struct network_event *event);
/* Bytes of a client have reached a machine, though perhaps not yet its process. */
void workload_delivered(struct workload *workload, const struct network_event *event);

/* One request of one client that is not busy; `request` has method and options.
 * workload_issue returns the operation's index. */
struct workload_order {
    unsigned client, node, key;
    struct rpc_request request;
    size_t value_size;
    const struct buffer *context; /* NULL: none */
    bool retries;
    bool all_buckets; /* of a listing */
};
unsigned workload_issue(struct workload *workload, const struct workload_order *order);
/* Sends `status`, or `repair` with `lost`. The client is not busy; the answer is its `status`. */
void workload_ask(struct workload *workload, unsigned index, unsigned node, enum rpc_method method);
/* workload_batch.c: a client's request as one key of a batch, and that key's result. False:
 * the answer is malformed, or has the results in another order. */
void workload_encode_batch(struct prng *prng, const struct rpc_request *request,
                           struct workload_batch *place, struct buffer *message);
MUST_CHECK bool workload_open_batch(const struct workload_batch *place, enum rpc_method method,
                                    struct rpc_response *response);
/* What a client does next, at random (workload_draw.c). */
void workload_draw(struct workload *workload, struct workload_client *client,
                   struct workload_order *ret_order);

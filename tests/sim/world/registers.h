/* SPDX-License-Identifier: Apache-2.0
 *
 * The clients of registers, which work beside those of plain keys and use the same names. They draw
 * from a random stream of their own. Each client is one caller, with one request at a time. It
 * repeats writes at other nodes, also while an attempt is under way, and heeds only the answer to
 * its latest attempt. register_draw.c draws the requests. */
#pragma once

#include "proto/msgpack/tree.h"
#include "tests/sim/checkers/register_checker.h"
#include "tests/sim/world/operator.h"
#include "tests/sim/world/workload.h"

enum { REGISTER_CLIENTS = 4, REGISTERS_ENDPOINT = OPERATOR_ENDPOINT + 1 };

enum registers_event {
    REGISTERS_NEXT,   /* a client begins its next request, or repeats the present one */
    REGISTERS_LATE,   /* an attempt should have been answered by now */
    REGISTERS_HELD,   /* the network lets an attempt go that it has held back */
    REGISTERS_FRAME,  /* the same for a message between nodes */
    REGISTERS_LISTER, /* the next listing begins, or a page should have been answered by now */
    REGISTERS_CUTS,   /* the same for the requests of a client that takes cuts */
};

/* Messages between nodes that can be held back, by bit. */
enum register_hold {
    HOLD_QUESTIONS = 1 << 0, /* reads and prepares */
    HOLD_ACCEPTS = 1 << 1,
    HOLD_REPLIES = 1 << 2,
    HOLD_REPAIR = 1 << 3,  /* the answers of anti-entropy */
    HOLD_COMMITS = 1 << 4, /* of purges */
    /* Those of plain keys are held only in runs with queries, so that owners often disagree. */
    HOLD_READS = 1 << 5,
    HOLD_APPLIES = 1 << 6,
    HOLD_FORWARDS = 1 << 7, /* and their answers; only in runs with transactions */
    HOLD_CUTS = 1 << 8,     /* and their replies */
};

struct registers_style {
    unsigned keys;
    uint32_t beat_us; /* requests begin near multiples of this, so that few of them meet often */
    uint32_t get_per_million, ttl_per_million;
    uint32_t stray_per_million;  /* requests that do not go to the first owner */
    uint32_t rival_per_million;  /* live owners that a forwarding node passes over */
    uint32_t late_per_million;   /* messages between nodes that come late */
    uint32_t hasty_per_million;  /* attempts that are repeated before their answer is due */
    uint32_t held_per_million;   /* attempts that arrive after their retry */
    uint32_t bare_per_million;   /* writes without an id */
    uint32_t strike_per_million; /* stored records that bring the next fault forward */
    bool imports;                /* some writes are imports, or have after_version */
};

struct register_client {
    unsigned node;
    network_stream stream; /* 0: none */
    bool busy;
    bool waits;       /* for an answer on `stream` */
    unsigned key, op; /* the request under way, or the last one */
    unsigned retries; /* that are left */
    uint32_t attempt; /* of all its requests: the message id */
    uint32_t timeout_ms;
    uint64_t sent_us;
    struct workload_batch batch; /* of its latest attempt */
    int64_t clock_ms;            /* by which its clock is wrong */
    struct request_id last_id;
    struct {
        uint64_t version, after_ms;
        int64_t number;
    } seen[REGISTER_KEYS];
};

/* The client that lists and scans (register_listings.c). */
struct register_lister {
    struct prng prng;
    bool busy, complete; /* `complete`: the last listing has reached its last page */
    unsigned node, failures;
    network_stream stream; /* 0: none */
    uint64_t turn;         /* planned events with another number are outdated */
    uint64_t sent_us;
    struct rpc_request request;
    uint8_t cursor[KEY_SIZE_MAX];
    struct bytes former;         /* the key of the last entry */
    unsigned ops[REGISTER_KEYS]; /* its gets in the histories */
    unsigned awaited;            /* by bit: the registers that it covers and has not shown yet */
    unsigned unsettled;          /* by bit: those that a node could not settle */
    unsigned lost;               /* by bit: those of which an owner had lost data meanwhile */
    bool warned;                 /* a page has said that it may lack registers */
    bool marked;                 /* it has shown an entry as unsettled */
    unsigned checked;            /* how many of its gets were judged in this run */
};

struct registers {
    struct register_lister lister;
    struct prng prng;
    struct registers_style style;
    struct register_client clients[REGISTER_CLIENTS];
    struct {
        unsigned kinds; /* enum register_hold */
        uint64_t until_us;
    } holds[DRIVER_NODES][DRIVER_NODES]; /* by sender and receiver */
    bool drawing;                        /* clients go on by themselves */
    unsigned held;                       /* attempts that the network still has */
};

/* Decides whether the run has registers, and draws their settings. */
void registers_init(struct sim_cluster *cluster);
void registers_start(struct sim_cluster *cluster);
void registers_stop(struct sim_cluster *cluster);
bool registers_idle(const struct registers *registers);

void registers_event(struct sim_cluster *cluster, const struct heap_event *event);
void registers_network(struct sim_cluster *cluster, const struct network_event *event);
/* An owner has stored or purged a record: a good time for a fault, or for a write. */
void registers_notice_stored(struct sim_cluster *cluster);
void registers_notice_purged(struct sim_cluster *cluster, unsigned key);
/* Only this node has its proposal: a good time to read at the others. */
void registers_notice_stranded(struct sim_cluster *cluster, unsigned node);

/* register_delays.c */
void registers_watch_routing(struct sim_cluster *cluster); /* NULL: of no cluster */
/* Scenarios always ask for rivals and delays; random runs, while they have faults. */
bool registers_are_stormy(const struct sim_cluster *cluster);
/* True: the frame is sent later. */
bool registers_delay(struct sim_cluster *cluster, unsigned from, unsigned to, network_stream stream,
                     struct bytes content);
void registers_deliver(struct sim_cluster *cluster, const struct heap_event *event);

/* register_listings.c */
void register_listings_init(struct sim_cluster *cluster);
/* In a run that draws listings, these begin one after a pause, or now. */
void register_listings_begin_after_pause(struct sim_cluster *cluster);
void register_listings_begin(struct sim_cluster *cluster);
/* A listing or a scan of this key's bucket, at the quorum of registers. */
struct rpc_request register_listings_request(const struct sim_cluster *cluster,
                                             enum rpc_method method, unsigned key);
/* Only a scenario keeps to `node`. */
void register_listings_issue(struct sim_cluster *cluster, const struct rpc_request *request,
                             unsigned node);
void register_listings_event(struct sim_cluster *cluster, const struct heap_event *event);
void register_listings_network(struct sim_cluster *cluster, const struct network_event *event);

struct register_order {
    unsigned client, node, key;
    struct history_op op;
    unsigned retries;
    uint32_t timeout_ms;
};

/* A request with an id and without a condition. */
struct register_order registers_order(struct sim_cluster *cluster, unsigned client, unsigned key,
                                      enum rpc_method method);
/* Makes this put or delete one of `shoal import`, for a file with this version. */
void registers_as_import(struct sim_cluster *cluster, uint64_t version, struct history_op *op);
/* A put to this key; with REGISTER_KEYS, any request to any key. */
void registers_draw(struct sim_cluster *cluster, unsigned client, unsigned key,
                    struct register_order *ret_order);
/* Any request to this key. */
void registers_draw_for(struct sim_cluster *cluster, unsigned client, unsigned key,
                        struct register_order *ret_order);
unsigned registers_draw_node(struct sim_cluster *cluster, unsigned key);
void registers_issue(struct sim_cluster *cluster, const struct register_order *order);
/* The same for a request that is in the key's history already, at this index. */
void registers_send(struct sim_cluster *cluster, const struct register_order *order, unsigned op);
/* These two return false if the answer is malformed. */
bool registers_read_result(const msgpack_object *result, enum rpc_method method,
                           struct register_answer *answer);
bool registers_read_error(const msgpack_object *details, const struct rpc_response *response,
                          const struct history_op *op, struct register_answer *answer);
void registers_abandon(struct sim_cluster *cluster, unsigned client); /* it ignores the answer */
/* Repeats the client's last write, whose outcome is unknown. */
void registers_repeat(struct sim_cluster *cluster, unsigned client, unsigned node);
/* Waits for the client's request. NULL: a promise was broken meanwhile. */
const struct history_op *registers_await(struct sim_cluster *cluster, unsigned client);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Three simulated nodes that are short of processor time or of network, and clients that load them.
 * The other simulations give nodes unlimited speed, and judge what is stored. This one counts what
 * is answered in time (main.c), and checks when each request is begun (checker.c). */
#pragma once

#include "proto/wire/rpc.h"
#include "tests/sim/driver/driver.h"

enum {
    LOAD_NODES = 3,
    LOAD_FLOWS_MAX = 2,
    LOAD_CONNECTIONS_MAX = 90, /* of one flow */
    LOAD_SOCKETS = 256,
    LOAD_KEY_SIZE = 8,
    SECOND_US = 1000000,
};

enum bottleneck { BY_NOTHING, BY_PROCESSOR, BY_LINKS };

enum work {
    WORK_PLAIN, /* puts and gets in turn */
    WORK_COUNTERS,
    WORK_REGISTERS,
    WORK_SYNCED,  /* puts with `dw` */
    WORK_ALL,     /* puts that need all owners */
    WORK_HOT_KEY, /* large puts to one key */
};

struct tally {
    unsigned sent, in_time, late, refused, failed;
};

/* The requests of one application. The test sets the first members, and may change them. */
struct flow {
    enum work work;
    unsigned connections; /* they are dealt out to the nodes */
    unsigned nodes;       /* it uses only the first so many; 0: all */
    uint32_t timeout_ms;
    bool no_deadlines; /* it sends only `timeout_ms`, as a raw client may */
    unsigned per_s;    /* it sends so many, whatever comes back, ... */
    unsigned depth;    /* ... or it keeps so many under way */
    struct tally tally;

    unsigned under_way, turn;
    uint64_t due; /* in millionths of a request */
    struct {
        network_stream stream;
        struct buffer input;
    } at[LOAD_CONNECTIONS_MAX];
};

struct sent_request { /* its index is its id, and its key unless that is hot */
    struct flow *flow;
    uint64_t deadline_us;
    bool begun, refused;
};

struct load_arrival {
    struct network_event event;
    STAILQ_ENTRY(load_arrival) in_socket;
    uint8_t bytes[];
};

struct load_socket {
    STAILQ_HEAD(, load_arrival) arrivals;
    STAILQ_ENTRY(load_socket) in_readable;
};

struct load {
    struct heap heap;
    struct network network;
    struct driver driver;
    enum bottleneck bottleneck;
    struct load_node {
        uint64_t busy_until_us, share_until_us;
        struct load_socket sockets[LOAD_SOCKETS]; /* by stream */
        STAILQ_HEAD(, load_socket) readable;
    } nodes[LOAD_NODES];
    struct flow flows[LOAD_FLOWS_MAX];
    struct buffer requests; /* struct sent_request */
    bool failed;
};

/* Returns a cluster that serves. */
struct load *load_new(enum bottleneck bottleneck, uint64_t seed);
void load_free(struct load *load);
void load_run(struct load *load, uint64_t us);
/* Runs, and returns what became of the first flow's requests meanwhile. */
struct tally load_count(struct load *load, uint64_t us);
void load_drain(struct load *load); /* stops the flows, and waits for their answers */
struct sent_request *load_request(const struct load *load, uint64_t index); /* NULL: none */
__attribute__((format(printf, 3, 4))) void load_expect(struct load *load, bool truth,
                                                       const char *format, ...);

/* checker.c */
void checker_note_work(struct load *load, struct bytes key); /* a node reads or stores it */
void checker_note_refusal(struct load *load, struct sent_request *request);

/* SPDX-License-Identifier: Apache-2.0
 *
 * A simulated cluster whose processors, disks and links have a limited speed. sim_cluster gives its
 * nodes unlimited speed, and judges what is stored. sim_overload and sim_service use this cluster
 * instead, and count what is answered in time. They bring their own clients. */
#pragma once

#include "tests/sim/driver/driver.h"

constexpr int TESTBED_NODES_MAX = 6;
constexpr int TESTBED_FIRST_CLIENT = DRIVER_ENDPOINTS; /* its endpoint in the network */
constexpr int TESTBED_CLIENTS_MAX = 11;
constexpr int TESTBED_SOCKETS = 256;
constexpr int SECOND_US = 1000000;

enum testbed_kind {
    TESTBED_SERVE = DRIVER_KIND_END, /* a node has time for the next arrival */
    TESTBED_KIND_END                 /* the heap's events from here on go to `on_event` */
};

struct testbed;

struct testbed_config {
    unsigned nodes, loops;
    /* The odd nodes form a second region, and the network has a line between the regions. Otherwise
     * it has a line between each pair of nodes. */
    bool two_regions;
    bool unsynced;          /* `default_dw` is 0; all other defaults are those of shoald */
    uint32_t round_trip_us; /* between the two regions, from the start */
    void (*on_client)(struct testbed *bed, const struct network_event *event);
    void (*on_event)(struct testbed *bed, const struct heap_event *event);
    void (*on_work)(struct testbed *bed, struct bytes key); /* a key is read or stored; optional */
};

struct testbed_socket {
    STAILQ_HEAD(, testbed_arrival) arrivals;
    STAILQ_ENTRY(testbed_socket) in_readable;
};

/* All loops of a node share one processor. Each step, frame, read and stored record has a cost. */
struct testbed_processor {
    uint64_t ns_per_cost; /* its speed, which the test sets; 0: work takes no time */
    uint64_t spent;       /* the cost of all its work so far */

    uint64_t owed_ns, share_until_us, paid_reads[DRIVER_PARTS_MAX];
    struct testbed_socket sockets[TESTBED_SOCKETS]; /* by stream */
    STAILQ_HEAD(, testbed_socket) readable;
};

struct testbed {
    struct testbed_config config;
    struct heap heap;
    struct network network;
    struct driver driver; /* the knobs of its machines set the speed of the disks */
    struct testbed_processor processors[TESTBED_NODES_MAX];
    bool failed;
};

/* Runs until the cluster serves. Nothing limits its speed yet. */
void testbed_init(struct testbed *bed, const struct testbed_config *config, uint64_t seed);
void testbed_fini(struct testbed *bed);
void testbed_limit_lines(struct testbed *bed, uint64_t bytes_per_s, uint32_t queue_us);
void testbed_run(struct testbed *bed, uint64_t us);
void testbed_kill(struct testbed *bed, unsigned node);
/* Sets `failed` unless `truth` holds. It prints only the first failure. */
__attribute__((format(printf, 3, 4))) void testbed_expect(struct testbed *bed, bool truth,
                                                          const char *format, ...);

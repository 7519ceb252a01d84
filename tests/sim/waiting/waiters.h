/* SPDX-License-Identifier: Apache-2.0
 *
 * The clients that wait for changes of the other clients' keys and registers, with a random stream
 * of their own. Each has one waiting request. Now and then it sends a *probe* on the same
 * connection: the same request with `wait_ms: 0`. What must never happen (promise 20 of checker.h):
 *
 *  - a request goes on waiting, although probes have shown another version for longer than its node
 *    needs to notice that: a second if no fault can delay it, and otherwise the time between two
 *    reads
 *  - `changed` does not fit the versions, or is false before the wait is over
 *  - one version stands for two contents, or version 0 for a key with a value
 *  - a request is not answered within its wait and its timeout */
#pragma once

#include "tests/sim/types/clients.h"

enum { WAITERS = 3, WAITERS_ENDPOINT = TYPES_ENDPOINT + 1 };

enum waiters_event { WAITERS_NEXT, WAITERS_PROBE, WAITERS_LATE, WAITERS_EVENTS };

enum waiter_target { WAITER_PLAIN, WAITER_TYPED, WAITER_REGISTER };

struct sim_waiter {
    enum waiter_target target;
    unsigned key, node;
    network_stream stream; /* 0: none */
    struct buffer input;
    uint64_t version; /* of its last answer */

    bool waits;
    uint32_t serial, wait_ms; /* the message ids are twice the serial, and for a probe one more */
    uint64_t sent_us;
    uint64_t answered_us; /* of the last request, if it had a result */
    bool probes;          /* one is under way */
    uint64_t probed_us;   /* when it was sent */
    uint64_t differs_us; /* since when all probes have shown another version; 0: the last did not */
};

struct waiters {
    struct prng prng;
    bool enabled;
    bool drawing;      /* clients go on by themselves */
    bool settled;      /* the cluster is quiet */
    bool lose_notices; /* between nodes */
    struct sim_waiter at[WAITERS];
    struct map contents; /* by a hash of key and version: a hash of the values */
    unsigned changes, unchanged, failures;
};

void waiters_init(struct sim_cluster *cluster); /* decides whether the run has them */
void waiters_fini(struct waiters *waiters);
void waiters_start(struct sim_cluster *cluster);
/* In a quiet cluster: the requests that still wait must have missed nothing. Then they end. */
bool waiters_end(struct sim_cluster *cluster);

/* Sends a request with the waiter's target, key and version. */
void waiters_issue(struct sim_cluster *cluster, unsigned index, unsigned node, uint32_t wait_ms);
void waiters_event(struct sim_cluster *cluster, const struct heap_event *event);
void waiters_network(struct sim_cluster *cluster, const struct network_event *event);
bool waiters_lose(const struct waiters *waiters, struct bytes frame); /* it is a notice */

/* checker.c */
enum { WAITER_TIMEOUT_MS = 1000 };
void waiters_broken(struct sim_cluster *cluster, const struct sim_waiter *waiter, const char *what);
bool waiter_undisturbed(const struct sim_cluster *cluster, const struct sim_waiter *waiter);
void waiters_judge(struct sim_cluster *cluster, struct sim_waiter *waiter,
                   const struct rpc_response *response);

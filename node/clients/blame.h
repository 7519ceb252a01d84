/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the requests that fail by the cluster's fault. The status (node/status/failures.c) and the
 * alert ShoalRequestsFail judge by these counts, and may wake an operator.
 *
 * An error's code does not tell whose fault it is. A `timeout` can mean that the owners are silent,
 * or that the client has allowed one millisecond. So the module in which a request fails says
 * whether the cluster is *excused*. */
#pragma once

#include "node/metrics/metrics.h"

struct clients;

enum {
    /* Recent counts are kept in steps, so a failure is remembered for 10 to 15 s. */
    BLAME_STEPS = 3,
    BLAME_STEP_MS = 5000,
    BLAME_SUSPECTS_MAX = 8,
};

/* How a client's request has ended. */
struct outcome {
    uint64_t client;
    struct bytes bucket;
    enum rpc_method method;
    enum rpc_error code;
    bool excused; /* the client has caused the failure, although the code does not say so */
};

struct blame_tally {
    uint64_t answers, failures;
    uint64_t codes; /* a bit for each enum rpc_error among the failures */
};

/* A bucket in which a method has failed lately. Counting the answers of all buckets would slow down
 * every request, so they are counted only from the first failure on. */
struct blame_suspect {
    enum rpc_method method;
    uint64_t since_ms;
    struct blame_tally steps[BLAME_STEPS];
    size_t bucket_size;
    uint8_t bucket[BUCKET_SIZE_MAX];
};

struct blame {
    bool counting;    /* The loop took requests at its last tick. */
    unsigned step;    /* the index of the present step, in all arrays of steps */
    uint64_t step_ms; /* when it began */
    struct blame_step {
        /* Here `answers` is the number of all answers before the step. */
        struct blame_tally methods[METRICS_METHODS];
        uint64_t expired_calls;
        uint64_t sync_failures, peer_sync_failures; /* as in struct loop_status */
    } steps[BLAME_STEPS];
    unsigned suspect_count;
    struct blame_suspect suspects[BLAME_SUSPECTS_MAX];
};

/* Whether a client has allowed so little time that a healthy cluster may miss it too. */
static inline bool blame_is_hasty(uint64_t allowed_ms)
{
    return allowed_ms < RPC_FAIR_TIMEOUT_MS;
}

/* The same for a request with these options, which has reached the node at `arrived_ms`. The time
 * for which it has then lain unread is the node's fault. */
bool blame_options_are_hasty(const struct rpc_options *options, uint64_t arrived_ms);

/* Only clients_count_outcome calls this. */
void blame_note(struct clients *clients, struct outcome outcome);
/* Takes a client's report of calls that expired before it could send them. */
void blame_note_expired(struct clients *clients, uint32_t calls);
/* `serves` is false while the node sends its clients elsewhere by design, for example while it
 * starts. Nothing is counted then, and the recent counts are forgotten. */
void blame_tick(struct clients *clients, bool serves);
/* Fills in the recent counts. */
void blame_observe(const struct clients *clients, struct loop_status *status);

/* SPDX-License-Identifier: Apache-2.0
 *
 * What regions add to the simulated clients. Each client of plain keys has a home site. Some stay
 * there; the others move on after a failure, and take their contexts along. libshoal stays at site
 * 0. The clients of registers and data types use any site. */
#pragma once

#include "proto/base/prng.h"
#include "tests/sim/regions/reach.h"

struct workload;
struct workload_client;
struct workload_order;

/* All zeroes in a run without regions. */
struct region_clients {
    struct prng prng;
    uint32_t wide_per_million;    /* requests with global_quorum or each_quorum */
    uint32_t context_per_million; /* gets with a context, which may be from another site */
    uint32_t roam_per_million;    /* requests before which a client fails over without a reason */
    unsigned failing_over;        /* clients, by bit */
    uint32_t timeout_ms_min;
    bool has_cuts; /* so only local requests must succeed without other faults */
    /* Until when a line was cut, and a region was being removed. UINT64_MAX: it still is. */
    uint64_t cut_until_us, removal_until_us;
    uint64_t closed_us; /* when a declaration last closed or opened the bucket `users` at a node */
    unsigned closed_loops; /* how many loops have that bucket closed now */
    uint64_t local_us_max; /* that a local request may take; 0: any time */
};

/* The machines that this client asks, by bit. */
unsigned workload_targets(const struct workload *workload, const struct workload_client *client);
/* Updates cut_until_us or removal_until_us. If the cause has ended, its effects end at over_us. */
void region_clients_note(uint64_t *until_us, bool lasts, uint64_t over_us);
/* Whether such a request may not fail with this error now. A cut excuses the requests that need
 * other regions. A removal excuses only `stale`, and only for a request with a context. */
bool workload_must_serve(const struct workload *workload, const struct rpc_options *options,
                         enum rpc_method method, enum rpc_error error, uint64_t sent_us);
/* Whether a declaration of groups has closed the bucket while the client's request was under way.
 */
bool region_clients_met_declaration(const struct workload *workload,
                                    const struct workload_client *client);
/* Whether it may share a batch with other clients' requests. A batch is as slow as its last key. */
bool region_clients_may_batch(const struct workload *workload, const struct rpc_request *request);

void region_clients_widen(struct workload *workload, struct rpc_options *options,
                          enum rpc_method method);
/* Changes a request that was drawn for one region. */
void region_clients_draw(struct workload *workload, struct workload_client *client,
                         struct workload_order *order);
void region_clients_failed(struct workload *workload, struct workload_client *client);
/* The request has succeeded, and its operation has the local counts. `result` may be empty. */
void region_clients_answered(struct workload *workload, const struct workload_client *client,
                             struct bytes result);

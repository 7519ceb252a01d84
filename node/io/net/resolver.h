/* SPDX-License-Identifier: Apache-2.0
 *
 * Resolves the names of the seeds on a helper thread, and gives their addresses to the core as
 * EVENT_SEEDS. Addresses can change, so the lookup is repeated every minute. During the first
 * minute, and while any name fails, it is repeated every two seconds. */
#pragma once

#include "node/io/config/config.h"
#include "node/io/loop/feed.h"
#include "node/io/loop/worker.h"

enum { RESOLVER_ADDRESSES_MAX = 256 };

/* Fields are private. */
struct resolver {
    struct ev_loop *loop;
    struct feed *feed;
    const struct config_list *seeds; /* owned by the caller; see resolver_renew */
    bool has_worker, busy;
    bool outdated; /* the seeds have changed since the job under way began */
    struct worker worker;
    ev_timer again;
    uint64_t lookups;
    struct job job;
    /* The helper thread owns the remaining fields while the job runs. */
    struct buffer names; /* a copy of the seeds, each ended by a zero */
    unsigned failed;
    int failure; /* the EAI_ code with which `failed_name` failed */
    const char *failed_name;
    unsigned count;
    struct address addresses[RESOLVER_ADDRESSES_MAX];
};

/* Begins the first lookup. The helper thread is started only once there is a seed. */
MUST_CHECK int resolver_start(struct resolver *resolver, const struct config_list *seeds,
                              struct ev_loop *loop, struct feed *feed);
/* Call it when the seeds have changed. It looks them up at once, and then as often as after a
 * start. */
void resolver_renew(struct resolver *resolver);
/* Returns false if a lookup hangs, and then the caller must not free `resolver`. */
MUST_CHECK bool resolver_fini(struct resolver *resolver);

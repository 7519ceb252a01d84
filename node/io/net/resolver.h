/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks up the seeds' names on a helper thread and feeds what they resolve to (EVENT_SEEDS): soon
 * again in the first minute and while a name fails, else every minute, because names move. */
#pragma once

#include "node/io/config/config.h"
#include "node/io/loop/feed.h"
#include "node/io/loop/worker.h"

enum { RESOLVER_ADDRESSES_MAX = 256 };

/* Fields are private. */
struct resolver {
    struct ev_loop *loop;
    struct feed *feed;
    const struct config_list *seeds; /* the caller's; does not change */
    struct worker worker;
    ev_timer again;
    uint64_t lookups;
    struct job job;
    /* The job's, while one is under way. */
    unsigned failed;
    int failure; /* EAI_..., of the name at `failed_at` */
    unsigned failed_at;
    unsigned count;
    struct address addresses[RESOLVER_ADDRESSES_MAX];
};

/* Does nothing, now and later, when there are no seeds. */
MUST_CHECK int resolver_start(struct resolver *resolver, const struct config_list *seeds,
                              struct ev_loop *loop, struct feed *feed);
/* False: a lookup hangs, so the memory must stay. */
MUST_CHECK bool resolver_fini(struct resolver *resolver);

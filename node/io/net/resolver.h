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
    const struct config_list *seeds; /* the caller's; resolver_renew follows each change */
    bool has_worker, busy;
    bool outdated; /* the seeds have changed since the job under way began */
    struct worker worker;
    ev_timer again;
    uint64_t lookups;
    struct job job;
    /* These belong to the job while it runs. */
    struct buffer names; /* a copy of the seeds, each ended by a zero */
    unsigned failed;
    int failure; /* EAI_..., of `failed_name` */
    const char *failed_name;
    unsigned count;
    struct address addresses[RESOLVER_ADDRESSES_MAX];
};

/* The helper thread begins with the first seed. */
MUST_CHECK int resolver_start(struct resolver *resolver, const struct config_list *seeds,
                              struct ev_loop *loop, struct feed *feed);
/* Looks the changed seeds up at once, and often again, as after a start. */
void resolver_renew(struct resolver *resolver);
/* False: a lookup hangs, so the memory must stay. */
MUST_CHECK bool resolver_fini(struct resolver *resolver);

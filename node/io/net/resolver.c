/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/net/resolver.h"

#include "node/io/log.h"
#include "node/io/loop/timer.h"
#include "node/io/net/net.h"

#include <netdb.h>

/* Nodes that start together may each get the others' old addresses from a name server's cache. */
enum { EARLY_LOOKUPS = 30 };
enum { STOP_S = 1 };
static const double retry_s = 2., refresh_s = 60.;

static void run(struct job *job)
{
    struct resolver *resolver = CONTAINER_OF(job, struct resolver, job);

    resolver->count = 0;
    resolver->failed = 0;
    for (unsigned i = 0; i < resolver->seeds->count; i++) {
        int found = net_resolve(resolver->seeds->at[i], resolver->addresses + resolver->count,
                                RESOLVER_ADDRESSES_MAX - resolver->count);

        if (found > 0) {
            resolver->count += (unsigned)found;
        } else {
            resolver->failed++;
            resolver->failure = found;
            resolver->failed_at = i;
        }
    }
}

static void done(struct job *job)
{
    struct resolver *resolver = CONTAINER_OF(job, struct resolver, job);

    if (resolver->failed > 0) {
        log_write(LOG_WARNING, "seed-unresolved seed=%s failed=%u reason=\"%s\"",
                  resolver->seeds->at[resolver->failed_at], resolver->failed,
                  resolver->failure ? gai_strerror(resolver->failure) : "no address");
    }
    resolver->lookups++;
    timer_start(resolver->loop, &resolver->again,
                resolver->failed > 0 || resolver->lookups < EARLY_LOOKUPS ? retry_s : refresh_s);
    if (resolver->count > 0) {
        feed_event(resolver->feed,
                   (struct event){.kind = EVENT_SEEDS,
                                  .error = (int)resolver->failed,
                                  .bytes = bytes_of(resolver->addresses,
                                                    resolver->count * sizeof(struct address))});
    }
}

static void on_again(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct resolver *resolver = CONTAINER_OF(timer, struct resolver, again);

    (void)loop;
    (void)events;
    worker_add(&resolver->worker, &resolver->job);
}

int resolver_start(struct resolver *resolver, const struct config_list *seeds, struct ev_loop *loop,
                   struct feed *feed)
{
    int r;

    *resolver = (struct resolver){
        .loop = loop, .feed = feed, .seeds = seeds, .job = {.run = run, .done = done}};
    ev_init(&resolver->again, on_again);
    if (seeds->count == 0)
        return 0;
    r = worker_start(&resolver->worker, loop);
    if (r == 0)
        worker_add(&resolver->worker, &resolver->job);
    return r;
}

bool resolver_fini(struct resolver *resolver)
{
    if (!resolver->seeds || resolver->seeds->count == 0)
        return true;
    if (!worker_stop(&resolver->worker, STOP_S))
        return false;
    ev_timer_stop(resolver->loop, &resolver->again);
    resolver->seeds = NULL;
    return true;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/net/resolver.h"

#include "node/io/log.h"
#include "node/io/loop/timer.h"
#include "node/io/net/net.h"

#include <netdb.h>
#include <string.h>

/* Nodes that start together may each get the others' old addresses from a name server's cache. */
enum { EARLY_LOOKUPS = 30 };
enum { STOP_S = 1 };
static const double retry_s = 2., refresh_s = 60.;

static void run(struct job *job)
{
    struct resolver *resolver = CONTAINER_OF(job, struct resolver, job);

    resolver->count = 0;
    resolver->failed = 0;
    for (size_t at = 0; at < resolver->names.size;) {
        const char *name = (const char *)resolver->names.data + at;
        int found = net_resolve(name, resolver->addresses + resolver->count,
                                RESOLVER_ADDRESSES_MAX - resolver->count);

        if (found > 0) {
            resolver->count += (unsigned)found;
        } else {
            resolver->failed++;
            resolver->failure = found;
            resolver->failed_name = name;
        }
        at += strlen(name) + 1;
    }
}

static void done(struct job *job)
{
    struct resolver *resolver = CONTAINER_OF(job, struct resolver, job);

    resolver->busy = false;
    if (resolver->outdated) {
        timer_start(resolver->loop, &resolver->again, 0.);
        return;
    }
    if (resolver->failed > 0) {
        log_write(LOG_WARNING, "seed-unresolved seed=%s failed=%u reason=\"%s\"",
                  resolver->failed_name, resolver->failed,
                  resolver->failure ? gai_strerror(resolver->failure) : "no address");
    }
    resolver->lookups++;
    timer_start(resolver->loop, &resolver->again,
                resolver->failed > 0 || resolver->lookups < EARLY_LOOKUPS ? retry_s : refresh_s);
    if (resolver->count > 0 || resolver->failed == 0) {
        feed_event(resolver->feed,
                   (struct event){.kind = EVENT_SEEDS,
                                  .error = (int)resolver->failed,
                                  .bytes = bytes_of(resolver->addresses,
                                                    resolver->count * sizeof(struct address))});
    }
}

static int look_up(struct resolver *resolver)
{
    int r = resolver->has_worker ? 0 : worker_start(&resolver->worker, resolver->loop);

    assert(!resolver->busy);
    if (r != 0)
        return r;
    resolver->has_worker = resolver->busy = true;
    resolver->outdated = false;
    buffer_clear(&resolver->names);
    for (unsigned i = 0; i < resolver->seeds->count; i++)
        buffer_append(&resolver->names, resolver->seeds->at[i], strlen(resolver->seeds->at[i]) + 1);
    worker_add(&resolver->worker, &resolver->job);
    return 0;
}

static void on_again(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct resolver *resolver = CONTAINER_OF(timer, struct resolver, again);
    const int r = look_up(resolver);

    (void)events;
    if (r < 0) {
        log_write(LOG_ERROR, "resolver-failed error=\"%s\"", strerror(-r));
        timer_start(loop, timer, retry_s);
    }
}

int resolver_start(struct resolver *resolver, const struct config_list *seeds, struct ev_loop *loop,
                   struct feed *feed)
{
    *resolver = (struct resolver){
        .loop = loop, .feed = feed, .seeds = seeds, .job = {.run = run, .done = done}};
    ev_init(&resolver->again, on_again);
    return seeds->count > 0 ? look_up(resolver) : 0;
}

void resolver_renew(struct resolver *resolver)
{
    resolver->lookups = 0;
    resolver->outdated = true;
    if (!resolver->busy)
        timer_start(resolver->loop, &resolver->again, 0.);
}

bool resolver_fini(struct resolver *resolver)
{
    if (!resolver->seeds)
        return true;
    if (resolver->has_worker && !worker_stop(&resolver->worker, STOP_S))
        return false;
    ev_timer_stop(resolver->loop, &resolver->again);
    buffer_fini(&resolver->names);
    resolver->seeds = NULL;
    return true;
}

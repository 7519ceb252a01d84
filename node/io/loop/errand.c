/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/loop/errand.h"

#include "node/io/loop/worker.h"
#include "proto/base/memory.h"

/* Protects `running` and `abandoned` of all errands. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;

static void *work(void *argument)
{
    struct errand *errand = argument;

    errand->run(errand);
    mutex_lock(&mutex);
    errand->running = false;
    if (errand->abandoned)
        mem_free(errand);
    else
        ev_async_send(errand->loop, &errand->wake);
    mutex_unlock(&mutex);
    return NULL;
}

static void on_wake(struct ev_loop *loop, ev_async *watcher, int)
{
    struct errand *errand = CONTAINER_OF(watcher, struct errand, wake);

    mutex_lock(&mutex);
    assert(!errand->running);
    mutex_unlock(&mutex);
    ev_async_stop(loop, watcher);
    errand->done(errand);
}

int errand_start(struct errand *errand)
{
    pthread_t thread;
    int r;

    assert(!errand_is_under_way(errand));
    ev_async_init(&errand->wake, on_wake);
    mutex_lock(&mutex);
    r = thread_start(&thread, work, errand);
    if (r == 0) {
        (void)pthread_detach(thread);
        errand->running = true;
        ev_async_start(errand->loop, &errand->wake);
    }
    mutex_unlock(&mutex);
    return r;
}

bool errand_is_under_way(const struct errand *errand)
{
    return ev_is_active(&errand->wake);
}

void errand_free(struct errand *errand)
{
    mutex_lock(&mutex);
    ev_async_stop(errand->loop, &errand->wake);
    errand->abandoned = true;
    if (!errand->running)
        mem_free(errand);
    mutex_unlock(&mutex);
}

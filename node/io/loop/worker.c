/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/loop/worker.h"

#include <signal.h>
#include <time.h>

void job_list_add(struct job_list *list, struct job *job)
{
    job->next = NULL;
    if (list->last)
        list->last->next = job;
    else
        list->first = job;
    list->last = job;
}

static struct job *pop_job(struct job_list *list)
{
    struct job *job = list->first;

    if (!job)
        return NULL;
    list->first = job->next;
    if (!list->first)
        list->last = NULL;
    return job;
}

void mutex_lock(pthread_mutex_t *mutex)
{
    int r = pthread_mutex_lock(mutex);

    assert(r == 0);
}

void mutex_unlock(pthread_mutex_t *mutex)
{
    int r = pthread_mutex_unlock(mutex);

    assert(r == 0);
}

static void *work(void *data)
{
    struct worker *worker = data;

    mutex_lock(&worker->mutex);
    for (;;) {
        struct job *job = pop_job(&worker->queue);

        if (job) {
            mutex_unlock(&worker->mutex);
            job->run(job);
            mutex_lock(&worker->mutex);
            job_list_add(&worker->finished, job);
            mutex_unlock(&worker->mutex); /* the loop takes the lock as soon as it wakes */
            ev_async_send(worker->loop, &worker->wake);
            mutex_lock(&worker->mutex);
        } else if (worker->stopping) {
            break;
        } else {
            (void)pthread_cond_wait(&worker->changed, &worker->mutex);
        }
    }
    mutex_unlock(&worker->mutex);
    return NULL;
}

static void collect(struct worker *worker)
{
    struct job_list finished;
    struct job *job;

    mutex_lock(&worker->mutex);
    finished = worker->finished;
    worker->finished = (struct job_list){0};
    mutex_unlock(&worker->mutex);
    while ((job = pop_job(&finished)))
        job->done(job);
}

static void on_wake(struct ev_loop *, ev_async *watcher, int)
{
    collect(CONTAINER_OF(watcher, struct worker, wake));
}

int thread_start(pthread_t *ret_thread, void *(*run)(void *), void *argument)
{
    static const int faults[] = {SIGBUS, SIGFPE, SIGILL, SIGSEGV};
    sigset_t blocked, before;
    int r;

    (void)sigfillset(&blocked);
    for (unsigned i = 0; i < ARRAY_SIZE(faults); i++)
        (void)sigdelset(&blocked, faults[i]);
    (void)pthread_sigmask(SIG_SETMASK, &blocked, &before);
    r = pthread_create(ret_thread, NULL, run, argument);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return -r;
}

bool thread_join(pthread_t thread, unsigned seconds)
{
    struct timespec until;
    int r = clock_gettime(CLOCK_MONOTONIC, &until);

    assert(r == 0);
    until.tv_sec += seconds;
    return pthread_clockjoin_np(thread, NULL, CLOCK_MONOTONIC, &until) == 0;
}

int worker_start(struct worker *worker, struct ev_loop *loop)
{
    int r;

    *worker = (struct worker){.loop = loop};
    ev_async_init(&worker->wake, on_wake);
    r = pthread_mutex_init(&worker->mutex, NULL);
    assert(r == 0);
    r = pthread_cond_init(&worker->changed, NULL);
    assert(r == 0);
    r = thread_start(&worker->thread, work, worker);
    if (r < 0)
        return r;
    ev_async_start(loop, &worker->wake);
    return 0;
}

void worker_add_all(struct worker *worker, struct job_list jobs)
{
    struct job *job;

    if (!jobs.first)
        return;
    mutex_lock(&worker->mutex);
    while ((job = pop_job(&jobs))) {
        assert(job->run && job->done);
        job_list_add(&worker->queue, job);
    }
    mutex_unlock(&worker->mutex);
    /* Signals after the unlock, or the thread would wake only to wait for the lock. */
    (void)pthread_cond_signal(&worker->changed);
}

void worker_add(struct worker *worker, struct job *job)
{
    job->next = NULL;
    worker_add_all(worker, (struct job_list){job, job});
}

bool worker_stop(struct worker *worker, unsigned seconds)
{
    mutex_lock(&worker->mutex);
    worker->stopping = true;
    (void)pthread_cond_signal(&worker->changed);
    mutex_unlock(&worker->mutex);
    if (!thread_join(worker->thread, seconds))
        return false;
    ev_async_stop(worker->loop, &worker->wake);
    collect(worker);
    (void)pthread_cond_destroy(&worker->changed);
    (void)pthread_mutex_destroy(&worker->mutex);
    return true;
}

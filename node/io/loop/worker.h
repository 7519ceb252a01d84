/* SPDX-License-Identifier: Apache-2.0
 *
 * A helper thread for calls that may block, such as syncs and reads from the disk. It
 * runs its jobs one after the other, and hands each finished job back to the event loop. */
#pragma once

#include "proto/base/base.h"

#include <pthread.h>

#include <ev.h>

/* The caller embeds this in a struct that has the job's data. The job belongs to the worker from
 * worker_add until `done` is called. */
struct job {
    struct job *next;
    /* Runs on the helper thread, so it may touch only the job's own data. */
    void (*run)(struct job *job);
    /* Runs afterwards, on the thread of the event loop. */
    void (*done)(struct job *job);
};

struct job_list {
    struct job *first, *last;
};

/* Fields are private. */
struct worker {
    struct ev_loop *loop;
    ev_async wake;
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    struct job_list queue, finished;
    bool stopping;
};

/* Starts a thread that blocks signals, so that they go to the main thread. Returns 0 or -errno.
 * Signals for faults, such as SIGBUS, stay unblocked. Otherwise the kernel would end the process
 * instead of calling the handler that mapped_segment.h needs. */
MUST_CHECK int thread_start(pthread_t *ret_thread, void *(*run)(void *), void *argument);
/* Returns false if the thread has not ended in time. A change of the wall clock has no effect. */
MUST_CHECK bool thread_join(pthread_t thread, unsigned seconds);

MUST_CHECK int worker_start(struct worker *worker, struct ev_loop *loop);
void worker_add(struct worker *worker, struct job *job);
/* Queues several jobs, and wakes the thread only once. */
void worker_add_all(struct worker *worker, struct job_list jobs);
void job_list_add(struct job_list *list, struct job *job);
/* Stops the thread. It waits up to `seconds` for the queued jobs, and calls their `done`. Returns
 * false if a job is still blocked, and then the caller must not free `worker`. */
MUST_CHECK bool worker_stop(struct worker *worker, unsigned seconds);

void mutex_lock(pthread_mutex_t *mutex);
void mutex_unlock(pthread_mutex_t *mutex);

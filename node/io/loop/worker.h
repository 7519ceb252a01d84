/* SPDX-License-Identifier: Apache-2.0
 *
 * A helper thread that carries out jobs one after the other, for calls that may block: sync, cold
 * reads, name resolution. Jobs come back to the loop through ev_async. */
#pragma once

#include "proto/base/base.h"

#include <pthread.h>

#include <ev.h>

/* Embed it in the job's own struct. The worker owns it from worker_add until `done`. */
struct job {
    struct job *next;
    void (*run)(struct job *job);  /* on the helper thread: touches only the job's own data */
    void (*done)(struct job *job); /* on the loop */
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

/* Starts a thread that leaves signals to the main thread. Only its own faults stay unblocked: the
 * kernel ends a process whose thread blocks them, and calls no handler (mapped_segment.h). 0 or
 * -errno. */
MUST_CHECK int thread_start(pthread_t *ret_thread, void *(*run)(void *), void *argument);

MUST_CHECK int worker_start(struct worker *worker, struct ev_loop *loop);
void worker_add(struct worker *worker, struct job *job);
void worker_add_all(struct worker *worker, struct job_list jobs); /* wakes the thread once */
void job_list_add(struct job_list *list, struct job *job);
/* Waits up to `seconds` for the queued jobs, and calls their `done`. False: a call still blocks, so
 * the worker's memory must stay. */
MUST_CHECK bool worker_stop(struct worker *worker, unsigned seconds);

void mutex_lock(pthread_mutex_t *mutex);
void mutex_unlock(pthread_mutex_t *mutex);

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/loop/threads.h"

#include "proto/base/memory.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void *run_loop(void *argument)
{
    struct thread *thread = argument;

    thread->exit_code = loop_run(&thread->loop, thread->node);
    return NULL;
}

static int make_control(struct threads *threads, const struct threads_options *options, char *error)
{
    struct control_loop_options control = options->control;
    struct bytes states[LOOPS_MAX];
    int r;

    for (unsigned i = 0; i < options->count; i++)
        states[i] = options->loops[i].node->state_file;
    control.post = &threads->post;
    r = control_loop_init(&threads->control_loop, &control, error);
    threads->post.boxes[MACHINE_CONTROL] = &threads->control_loop.mailbox;
    return r == 0 ? control_new(options->loops[0].node, states, &threads->control, error) : r;
}

static int make_loop(struct threads *threads, const struct thread_options *options, char *error)
{
    struct thread *thread = mem_alloc(sizeof(*thread));
    struct loop_options loop = options->loop;
    int r;

    loop.post = &threads->post;
    threads->all[threads->count++] = thread;
    r = loop_init(&thread->loop, &loop, error);
    threads->post.boxes[MACHINE_LOOP + loop.loop] = &thread->loop.mailbox;
    return r == 0 ? node_new(options->node, &thread->node, error) : r;
}

static int start_all(struct threads *threads, char *ret_error)
{
    for (unsigned i = 0; i < threads->count; i++) {
        int r = thread_start(&threads->all[i]->id, run_loop, threads->all[i]);

        if (r == 0)
            continue;
        (void)snprintf(ret_error, NODE_ERROR_SIZE, "thread of loop %u: %s", i, strerror(-r));
        return r;
    }
    return 0;
}

static int join_all(struct threads *threads)
{
    int exit_code = 0;

    for (unsigned i = 0; i < threads->count; i++) {
        (void)pthread_join(threads->all[i]->id, NULL);
        exit_code = threads->all[i]->exit_code ? threads->all[i]->exit_code : exit_code;
    }
    return exit_code;
}

/* A thread that hangs in a system call keeps its memory until the process ends. */
static void release_threads(struct threads *threads)
{
    bool released = true;

    for (unsigned i = 0; i < threads->count; i++) {
        struct thread *thread = threads->all[i];

        node_free(thread->node);
        if (loop_fini(&thread->loop))
            mem_free(thread);
        else
            released = false;
    }
    control_free(threads->control);
    if (control_loop_fini(&threads->control_loop) && released)
        mem_free(threads);
}

int threads_run(const struct threads_options *options, const struct threads_hooks *hooks,
                char ret_error[static NODE_ERROR_SIZE])
{
    struct threads *threads = mem_alloc(sizeof(*threads));
    int loops_code, r;

    threads->post.count = MACHINE_LOOP + options->count;
    r = make_control(threads, options, ret_error);
    for (unsigned i = 0; i < options->count && r == 0; i++)
        r = make_loop(threads, &options->loops[i], ret_error);
    if (r == 0)
        r = hooks->prepare(hooks->context, threads, ret_error);
    if (r == 0)
        r = start_all(threads, ret_error);
    if (r != 0)
        return -EINVAL; /* the process ends: its sockets and threads with it */
    r = control_loop_run(&threads->control_loop, threads->control);
    loops_code = join_all(threads);
    hooks->end(hooks->context);
    release_threads(threads);
    return r ? r : loops_code;
}

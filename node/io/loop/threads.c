/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/loop/threads.h"

#include "node/base/disk_health.h"
#include "node/io/log.h"
#include "proto/base/memory.h"
#include "proto/io/system_limits.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { HANG_CHECK_S = 5, HUNG_CHECKS = DISK_HUNG_MS / 1000 / HANG_CHECK_S };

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
        (void)snprintf(ret_error, NODE_ERROR_SIZE, "thread of loop %u: %s", i,
                       system_limit_explain_thread(-r).text);
        return r;
    }
    return 0;
}

static void log_hung_loop(unsigned loop)
{
    log_write(LOG_ERROR, "loop-hangs loop=%u hint=\"it probably waits for the disk\"", loop);
}

/* Detects a loop that hangs, for example in a write. That loop cannot report it, and gossip would
 * go on calling the node healthy. The function counts its own calls instead of seconds, so that a
 * pause of the whole process does not look like a hang. */
static void on_hang_check(struct ev_loop *, ev_timer *timer, int)
{
    struct threads *threads = CONTAINER_OF(timer, struct threads, hang_check);
    bool hangs = false;

    for (unsigned i = 0; i < threads->count; i++) {
        struct thread *thread = threads->all[i];
        const uint64_t turned_us = loop_last_turn_us(&thread->loop);

        thread->still_checks = turned_us == thread->seen_turned_us ? thread->still_checks + 1 : 0;
        thread->seen_turned_us = turned_us;
        if (thread->still_checks == HUNG_CHECKS)
            log_hung_loop(i);
        hangs |= thread->still_checks >= HUNG_CHECKS;
    }
    control_note_hung_loop(threads->control, hangs);
}

static int run_control(struct threads *threads)
{
    int r;

    ev_timer_init(&threads->hang_check, on_hang_check, HANG_CHECK_S, HANG_CHECK_S);
    ev_timer_start(threads->control_loop.ev, &threads->hang_check);
    r = control_loop_run(&threads->control_loop, threads->control);
    ev_timer_stop(threads->control_loop.ev, &threads->hang_check);
    return r;
}

/* Waits for a loop's thread, and logs if that takes long. The control has ended, so on_hang_check
 * can no longer report the hang. */
static void join_loop(const struct thread *thread, unsigned loop)
{
    if (thread_join(thread->id, HANG_CHECK_S))
        return;
    log_hung_loop(loop);
    (void)pthread_join(thread->id, NULL);
}

static int join_all(struct threads *threads)
{
    int exit_code = 0;

    for (unsigned i = 0; i < threads->count; i++) {
        join_loop(threads->all[i], i);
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
    control_loop_fini(&threads->control_loop);
    if (released)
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
        return -EINVAL; /* the process ends now, which frees its sockets and threads */
    r = run_control(threads);
    loops_code = join_all(threads);
    r = r ? r : loops_code;
    if (r == CONTROL_LOOP_RESTART && threads->control_loop.signalled) { /* a save found no space */
        log_write(LOG_INFO, "stopped clean=no");
        r = EXIT_SUCCESS;
    }
    hooks->end(hooks->context);
    release_threads(threads);
    return r;
}

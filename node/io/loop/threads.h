/* SPDX-License-Identifier: Apache-2.0
 *
 * The threads of a node: the control runs on the calling thread, and each data loop on its own. */
#pragma once

#include "node/io/loop/control_loop.h"
#include "node/io/loop/loop.h"

struct thread_options {
    struct loop_options loop;
    struct node_config *node; /* the caller's */
};

struct threads_options {
    struct control_loop_options control;
    unsigned count;
    struct thread_options loops[LOOPS_MAX];
};

struct thread {
    pthread_t id;
    struct loop loop;
    struct node *node;
    int exit_code;
    uint64_t seen_turned_us; /* loop_turned_us at the last check, by the control's thread */
    unsigned still_checks;   /* how many checks in a row have seen that value */
};

struct threads {
    struct post post;
    struct control_loop control_loop;
    struct control *control;
    ev_timer hang_check;
    unsigned count;
    struct thread *all[LOOPS_MAX];
};

/* Hooks for other work on the control's loop. */
struct threads_hooks {
    /* Runs before the threads start. A result other than 0, with a sentence, refuses the start. */
    int (*prepare)(void *context, struct threads *threads, char *ret_error);
    void (*end)(void *context); /* when no thread runs any more; only after `prepare` gave 0 */
    void *context;
};

/* Runs the node until it has stopped: its exit code, or a negative value and a sentence. */
MUST_CHECK int threads_run(const struct threads_options *options, const struct threads_hooks *hooks,
                           char ret_error[static NODE_ERROR_SIZE]);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The threads of a node: the control runs on the calling thread, and each data loop on its own. */
#pragma once

#include "node/io/loop/control_loop.h"
#include "node/io/loop/loop.h"

struct thread_options {
    struct loop_options loop;
    struct node_config *node; /* owned by the caller */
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
    uint64_t seen_turned_us; /* the result of loop_last_turn_us at the last check for hangs */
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

/* Callbacks with which the caller adds its own work, such as the admin port, to the control's
 * loop. */
struct threads_hooks {
    /* Runs before the threads start. To refuse the start, it writes a message to `ret_error` and
     * returns a value other than 0. */
    int (*prepare)(void *context, struct threads *threads, char *ret_error);
    /* Runs after all threads have ended, but only if `prepare` has succeeded. */
    void (*end)(void *context);
    void *context;
};

/* Runs the node until it has stopped, and returns its exit code. If the node cannot start, it
 * returns a negative value, with a message in `ret_error`. */
MUST_CHECK int threads_run(const struct threads_options *options, const struct threads_hooks *hooks,
                           char ret_error[static NODE_ERROR_SIZE]);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The signals that `shoal lock` passes on to its command. */
#pragma once

#include "proto/base/base.h"

struct signals {
    int fd;
};

struct caught_signal {
    int number;
    bool ends; /* the signal asks a program to end */
    /* The terminal has sent the signal to the whole job, so the command has got it too. */
    bool typed;
};

/* After this call, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1 and SIGUSR2 only make `signals->fd`
 * readable. Signals that were ignored stay ignored. SIGPIPE is blocked, so a write to a closed pipe
 * simply fails. Returns 0 or a negative errno. */
MUST_CHECK int signals_begin(struct signals *signals);
MUST_CHECK bool signals_next(const struct signals *signals, struct caught_signal *ret_caught);
/* Waits until a signal arrives, one of the two descriptors is readable, or `wait_ms` has passed.
 * Pass -1 for a descriptor or a time limit that is not needed. */
void signals_wait(const struct signals *signals, int one_fd, int other_fd, int wait_ms);
/* Restores the signal mask from before signals_begin. Call it in a child process. */
void signals_restore(void);
void signals_end_with(int number); /* ends this process by that signal */

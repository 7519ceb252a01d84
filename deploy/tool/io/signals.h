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
    bool ends;  /* it asks a program to end */
    bool typed; /* the terminal has sent it to the whole job */
};

/* From now on HUP, INT, QUIT, TERM, USR1 and USR2 make `fd` readable, unless they were ignored, and
 * a closed pipe is only a failed write. 0 or a negative errno. */
MUST_CHECK int signals_begin(struct signals *signals);
MUST_CHECK bool signals_next(const struct signals *signals, struct caught_signal *ret_caught);
/* Waits for a signal, for one of two more descriptors (-1: none), or for `wait_ms` (-1: no limit).
 */
void signals_wait(const struct signals *signals, int one_fd, int other_fd, int wait_ms);
void signals_restore(void); /* in a child: blocks only the signals that were blocked before */
void signals_end_with(int number); /* ends this process by that signal */

/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the command of `shoal lock` under a guard: a second process, which ends the command and all
 * its descendants at a deadline. So they end in time also if the tool is stopped, hangs or is
 * killed. The command stays in the tool's process group, and so keeps the terminal. */
#pragma once

#include "proto/tool/io/signals.h"

struct guard {
    int id;
    int fd; /* readable when the command has ended */
};

/* An order from the tool to the guard. Its times are on the clock of shoal_now_us. */
struct guard_order {
    /* The command gets SIGKILL at this time, and SIGTERM `grace_us` earlier. With 0, it gets
     * SIGTERM at once. */
    uint64_t deadline_us;
    uint64_t grace_us;
    struct caught_signal caught; /* A signal to pass on to the command, unless its number is 0. */
};

struct guard_report {
    int code;   /* The command's exit code, or 128 plus the number of the signal that ended it. */
    int signal; /* SIGINT if that signal ended the command, and otherwise 0 */
    bool cut_short; /* the deadline has ended the command */
    bool survivors; /* some of its processes may still run */
};

/* Starts the guard, which runs `program` with `token` in the variable SHOAL_FENCING_TOKEN. Returns
 * 0 or a negative errno. */
MUST_CHECK int guard_start(struct guard *guard, char *const *program, uint64_t token,
                           const struct guard_order *order);
void guard_tell(const struct guard *guard, const struct guard_order *order);
/* Returns true, and fills the report, if the command and the guard have ended. It does not wait. */
MUST_CHECK bool guard_ended(const struct guard *guard, struct guard_report *ret_report);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the command of `shoal lock` under a guard: a second process, which ends the command and all
 * its descendants at a deadline. So they end in time also if the tool is stopped, hangs or is
 * killed. The command stays in the tool's process group, and so keeps the terminal. */
#pragma once

#include "deploy/tool/io/signals.h"

struct guard {
    int id;
    int fd; /* readable when the command has ended */
};

/* Times are those of shoal_now_us. */
struct guard_order {
    uint64_t deadline_us; /* SIGKILL at this time, SIGTERM `grace_us` before; 0: SIGTERM now */
    uint64_t grace_us;
    struct caught_signal caught; /* number 0: none */
};

struct guard_report {
    int code;       /* the command's exit code; 128 and the number if a signal ended it */
    int signal;     /* SIGINT if that ended it; else 0 */
    bool cut_short; /* the deadline has ended the command */
    bool survivors; /* some of its processes may still run */
};

/* Starts `program` with SHOAL_FENCING_TOKEN in its environment. 0 or a negative errno. */
MUST_CHECK int guard_start(struct guard *guard, char *const *program, uint64_t token,
                           const struct guard_order *order);
void guard_tell(const struct guard *guard, const struct guard_order *order);
/* Does not wait. True: the command and the guard have ended. */
MUST_CHECK bool guard_ended(const struct guard *guard, struct guard_report *ret_report);

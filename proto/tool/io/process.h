/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs other programs. */
#pragma once

#include "proto/base/base.h"

/* Starts a program with these arguments, which end with NULL, and discards its standard output.
 * Returns its process id, or a negative errno. */
MUST_CHECK int process_start(const char *const *arguments);

/* Runs a program that is found in PATH, with its output on standard error, and waits for it.
 * Returns its exit code, 128 plus the signal that ended it, or a negative errno. If `keep_waiting`
 * returns false meanwhile, the program is ended, and the result is -ECANCELED. */
MUST_CHECK int process_run(const char *const *arguments, bool (*keep_waiting)(void *context),
                           void *context);

/* Whether the process has ended. If so, `*ret_code` is its exit code, or -1 if a signal ended it,
 * and its id must not be used again. */
bool process_ended(int id, int *ret_code);

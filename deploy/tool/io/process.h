/* SPDX-License-Identifier: Apache-2.0
 *
 * Other programs, for the demo: started without waiting for them. */
#pragma once

#include "proto/base/base.h"

/* Starts a program with these arguments (NULL at the end); its output goes nowhere. Its id, or a
 * negative value. */
MUST_CHECK int process_start(const char *const *arguments);

/* Whether it has ended; then `*ret_code` is its exit code, -1 if a signal ended it. Its id is
 * free afterwards. */
bool process_ended(int id, int *ret_code);

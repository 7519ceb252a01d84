/* SPDX-License-Identifier: Apache-2.0
 *
 * Ends a computation that takes too long. These are the driver's `run_limited` and `shield`
 * (../driver.h). Only the thread that has called watchdog_open may use them. */
#pragma once

#include "proto/base/base.h"

/* Creates the timer, which lasts as long as the process. Returns 0, or a negative errno. */
MUST_CHECK int watchdog_open(void);
uint64_t watchdog_run(void (*work)(void *context), void *context, uint64_t limit_us);
void watchdog_shield(bool on);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Ends a computation that takes too long. These are the driver's `run_limited` and `shield`
 * (../driver.h). Only the thread that has called watchdog_open may use them. */
#pragma once

#include "proto/base/base.h"

MUST_CHECK int watchdog_open(void); /* 0, or a negative errno; it lasts as long as the process */
uint64_t watchdog_run(void (*work)(void *context), void *context, uint64_t limit_us);
void watchdog_shield(bool on);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Waits that are shorter than shoal_step's milliseconds, and the time of day. Implemented in
 * proto/client/io. */
#pragma once

#include <stdint.h>

/* Returns when the descriptor is readable, the time has passed, or a signal came. */
void wait_readable(int fd, uint64_t us);
uint64_t unix_now_ms(void);

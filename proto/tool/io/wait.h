/* SPDX-License-Identifier: Apache-2.0
 *
 * Waits that are shorter than shoal_step's milliseconds, and the time of day. */
#pragma once

#include <stdint.h>

struct shoal;

/* Returns when the descriptor is readable, the time has passed, or a signal came. */
void wait_readable(int fd, uint64_t us);
/* Works like wait_readable for several descriptors, and ignores the negative ones. */
void wait_any_readable(const int *fds, unsigned count, uint64_t us, bool *ret_readable);

/* Returns the cluster's time, as known to the handle that was last given to unix_time_from. Without
 * a handle, it returns this machine's time. */
uint64_t unix_now_ms(void);
/* Returns this machine's time, even if a handle knows the cluster's. */
uint64_t host_now_ms(void);
void unix_time_from(const struct shoal *shoal);

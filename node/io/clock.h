/* SPDX-License-Identifier: Apache-2.0
 *
 * The system's clocks, its random bytes and its boot id. Only the code in node/io may read a
 * clock. */
#pragma once

#include "proto/base/base.h"

enum { BOOT_ID_SIZE = 64 };

/* Returns the time on a monotonic clock. This clock keeps running while the machine is suspended,
 * because the clients' timeouts keep running too. */
uint64_t clock_us(void);
/* Returns how long the machine has been suspended since it booted. The timers of libev and of TCP
 * do not count that time. */
uint64_t clock_suspended_ms(void);
uint64_t clock_wall_ms(void); /* Unix time */
uint64_t clock_wall_us(void);
uint64_t clock_cpu_us(void); /* CPU time of all threads of this process */

/* Fills `data` with random bytes. Ends the process if the system has none. */
void random_fill(void *data, size_t size);

/* Reads the id that the kernel draws at each boot. The result is "" if it cannot be read. */
void boot_id_read(char ret_boot_id[static BOOT_ID_SIZE]);

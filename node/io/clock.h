/* SPDX-License-Identifier: Apache-2.0
 *
 * The driver's clocks; nothing outside node/io reads one. Also random bytes and the boot id. */
#pragma once

#include "proto/base/base.h"

enum { BOOT_ID_SIZE = 64 };

/* Monotonic. It goes on while the machine is suspended, as the timeouts of clients do. */
uint64_t clock_us(void);
/* How long the machine was suspended since its boot. The timers of libev and of TCP omit that. */
uint64_t clock_suspended_ms(void);
uint64_t clock_wall_ms(void); /* Unix time */
uint64_t clock_wall_us(void);
uint64_t clock_cpu_us(void); /* CPU time of all threads of this process */

/* Fills `data` with random bytes. Ends the process if the system has none. */
void random_fill(void *data, size_t size);

/* Reads the id of this boot of the machine; "" if it is unknown. */
void boot_id_read(char ret_boot_id[static BOOT_ID_SIZE]);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The clocks of the driver; nothing outside node/io reads one. Also the driver's other sources
 * from outside: chance, and the name of this machine's boot. */
#pragma once

#include "proto/base/base.h"

enum { BOOT_ID_SIZE = 64 };

/* Monotonic. It goes on while the machine is suspended, as the timeouts of clients do. */
uint64_t clock_us(void);
/* How long the machine was suspended since its boot. The timers of libev and of TCP omit that. */
uint64_t clock_suspended_ms(void);
uint64_t clock_wall_ms(void); /* Unix time */
uint64_t clock_wall_us(void);

/* Fills `data` from the system; ends the process if the system has no chance to give. */
void random_fill(void *data, size_t size);

/* What names this boot of the machine, "" where it is unknown. */
void boot_id_read(char ret_boot_id[static BOOT_ID_SIZE]);

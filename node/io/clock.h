/* SPDX-License-Identifier: Apache-2.0
 *
 * The clocks of the driver; nothing outside node/io reads one. Also the driver's other sources
 * from outside: chance, and the name of this machine's boot. */
#pragma once

#include "proto/base.h"

enum { BOOT_ID_SIZE = 64 };

uint64_t clock_us(void);      /* monotonic, stands still while the machine sleeps */
uint64_t clock_wall_ms(void); /* Unix time */
uint64_t clock_wall_us(void);

/* Fills `data` from the system; ends the process if the system has no chance to give. */
void random_fill(void *data, size_t size);

/* What names this boot of the machine, "" where it is unknown. */
void boot_id_read(char ret_boot_id[static BOOT_ID_SIZE]);

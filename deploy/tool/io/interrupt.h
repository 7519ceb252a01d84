/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a command that changes many keys say what it did before a signal ends it. */
#pragma once

#include <stdbool.h>

/* From now on SIGINT, SIGTERM and SIGHUP only make interrupted() true and end a blocking read. A
 * second one, a second or more later, ends the process. A closed pipe is only a failed write. */
void interrupt_defer(void);
bool interrupted(void);
/* Ends the process with the deferred signal, if there was one. */
void interrupt_deliver(void);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a command that changes many keys say what it did before a signal ends it. */
#pragma once

/* After this call, SIGINT, SIGTERM and SIGHUP only make interrupted() true and end a blocking read.
 * A second signal ends the process if it comes at least a second after the first. SIGPIPE is
 * ignored, so a write to a closed pipe simply fails. */
void interrupt_defer(void);
bool interrupted(void);
/* Ends the process with the deferred signal, if there was one. */
void interrupt_deliver(void);

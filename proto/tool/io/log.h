/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes a server's log to standard error. A reader that has stalled or gone must not stop the
 * server, so lines that cannot be written now are dropped, and their number is logged later. */
#pragma once

#include "proto/base/bytes.h"

/* Takes over SIGALRM, and ignores SIGPIPE. */
void log_begin(void);
/* `line` ends with a newline. If it is empty, only the number of lost lines is written. */
void log_offer(struct bytes line);

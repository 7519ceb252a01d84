/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes the log of a node or gateway to standard error. A stalled reader must not stop them. */
#pragma once

#include "proto/base/bytes.h"

/* Returns false if all or part of the line was dropped. `line` ends with a newline. Any thread or
 * signal handler may call this. It takes over SIGURG, and the program must ignore SIGPIPE. */
bool log_writer_offer(struct bytes line);

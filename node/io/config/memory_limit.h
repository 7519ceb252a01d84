/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out how much memory this process may use. That is the machine's memory, or less if the
 * process's control group or an ancestor has a limit. It works with versions 1 and 2 of control
 * groups, and inside a container, where only the innermost group is visible. */
#pragma once

#include "proto/base/base.h"

/* Returns the limit in bytes for one of `nodes` nodes that share the machine. */
uint64_t memory_limit_read(unsigned nodes);

/* Returns the least of `memory_bytes` and the limits of the control groups in `groups`, which has
 * the form of /proc/self/cgroup. `root` is where control groups are mounted. */
uint64_t memory_limit_of(const char *root, const char *groups, uint64_t memory_bytes);

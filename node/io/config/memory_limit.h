/* SPDX-License-Identifier: Apache-2.0
 *
 * How much memory the system lets this process have: the machine's, or less where a control group
 * of it, or one around that, says so (version 2 or 1; also inside a container, where only the
 * innermost is seen). */
#pragma once

#include "proto/base/base.h"

uint64_t memory_limit_read(unsigned nodes);
/* for one of so many that share the machine */ /* bytes */

/* The least of `memory_bytes` and the limits of the groups that `groups` lists, in the form of
 * /proc/self/cgroup; `root` is where control groups are mounted. */
uint64_t memory_limit_of(const char *root, const char *groups, uint64_t memory_bytes);

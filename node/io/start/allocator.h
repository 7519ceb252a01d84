/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the C library's allocator and the system from holding memory that a node with little room
 * has freed, or has never used. */
#pragma once

#include "node/env/buffer_limits.h"

/* Before threads start. `memory_max` is that of the whole node. */
void allocator_start(uint64_t memory_max);
/* Now and then, from one thread. `limits` are those of its loop. */
void allocator_tend(const struct buffer_limits *limits);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the C library's allocator and the system from holding memory that a node with little room
 * has freed, or has never used. */
#pragma once

#include "node/env/buffer_limits.h"

/* Call it before threads start. `memory_max` is that of the whole node. */
void allocator_start(uint64_t memory_max);
/* Call it periodically, from one thread, with the limits of that thread's loop. */
void allocator_tend(const struct buffer_limits *limits);

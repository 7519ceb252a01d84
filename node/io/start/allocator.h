/* SPDX-License-Identifier: Apache-2.0
 *
 * Limits the memory that the C library's allocator and the kernel keep for this process although it
 * is not in use. That matters for a node with a small `memory_max`. */
#pragma once

#include "node/env/buffer_limits.h"

/* Switches transparent huge pages off if `memory_max`, the limit of the whole node, is small. Call
 * it before threads start. */
void allocator_start(uint64_t memory_max);
/* Makes the allocator return freed memory to the system sooner if little is left for buffers. Call
 * it periodically from one loop's thread, with that loop's limits. */
void allocator_adjust(const struct buffer_limits *limits);

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/start/allocator.h"

#include "proto/base/memory.h"

#include <sys/prctl.h>

enum {
    HUGE_PAGES_FROM = 256 << 20, /* with a smaller memory_max, huge pages are off */
    AMPLE_ROOM = 1 << 30,        /* with this much memory for buffers, waste does not matter */
    LARGE_PART = 256,            /* a block above 1/256 of that memory gets pages of its own */
};

/* Each stack, heap and buffer may leave most of a huge page unused. */
void allocator_start(uint64_t memory_max)
{
    if (memory_max < HUGE_PAGES_FROM)
        (void)prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0);
}

void allocator_adjust(const struct buffer_limits *limits)
{
    if (limits->room < AMPLE_ROOM)
        mem_keep_little(limits->room / LARGE_PART, 4 * limits->spare);
}

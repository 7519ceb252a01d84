/* SPDX-License-Identifier: Apache-2.0
 *
 * Whether a move fits on the disks and in the memory of the members that fetch partitions.
 * Partitions that are reported as large count with their real size, and the rest are assumed equal.
 * A member whose capacity is not known is taken to have enough. */
#pragma once

#include "ring/plan/plan.h"

struct fit {
    uint64_t need_bytes; /* the live data that the member must still fetch */
    uint64_t room_bytes; /* its free space, plus what it frees during the move */
    /* The same for the index entries of the live keys. */
    uint64_t memory_need_bytes, memory_room_bytes;
    bool tight; /* a need exceeds the room that is free now */
};

/* Measures the move from the present read layout to `to`. `ret_fits` is indexed like `to`. */
void fit_measure(const struct plan_input *input, const struct layout *to, struct fit *ret_fits);

static inline uint64_t fit_lack(const struct fit *fit)
{
    return fit->need_bytes - MIN(fit->need_bytes, fit->room_bytes) + fit->memory_need_bytes -
           MIN(fit->memory_need_bytes, fit->memory_room_bytes);
}

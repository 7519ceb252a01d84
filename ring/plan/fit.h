/* SPDX-License-Identifier: Apache-2.0
 *
 * Whether a move fits on the disks of the members that fetch partitions. All partitions count as
 * the same size. A member whose room is not known is taken to have enough. */
#pragma once

#include "ring/plan/plan.h"

struct fit {
    uint64_t need_bytes; /* of live data that the member has still to fetch */
    uint64_t room_bytes; /* with the space that it frees meanwhile */
    bool tight;          /* the need exceeds the space that is free now */
};

/* For the move from the owners that reads ask now to those of `to`, by the indexes of `to`. */
void fit_measure(const struct plan_input *input, const struct layout *to, struct fit *ret_fits);

static inline uint64_t fit_lack(const struct fit *fit)
{
    return fit->need_bytes - MIN(fit->need_bytes, fit->room_bytes);
}

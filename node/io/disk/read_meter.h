/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets another thread watch a long pass over a store's files, and end it. */
#pragma once

#include "proto/base/base.h"

#include <stdatomic.h>

struct read_meter {
    _Atomic uint64_t read_bytes, total_bytes;
    atomic_bool abandoned; /* The pass then ends soon, with ECANCELED. */
};

/* These two take NULL for a pass that nobody watches. */
static inline void read_meter_add(struct read_meter *meter, uint64_t bytes)
{
    if (meter)
        meter->read_bytes += bytes;
}

static inline bool read_meter_is_abandoned(const struct read_meter *meter)
{
    return meter && meter->abandoned;
}

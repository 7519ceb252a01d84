/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets another thread watch the progress of a long pass over a store's files, and cancel it. */
#pragma once

#include "proto/base/base.h"

#include <stdatomic.h>

struct read_meter {
    _Atomic uint64_t read_bytes, total_bytes;
    atomic_bool abandoned; /* When the watcher sets this, the pass soon ends with ECANCELED. */
};

/* In these two functions, `meter` is NULL if nobody watches the pass. */
static inline void read_meter_add(struct read_meter *meter, uint64_t bytes)
{
    if (meter)
        meter->read_bytes += bytes;
}

static inline bool read_meter_is_abandoned(const struct read_meter *meter)
{
    return meter && meter->abandoned;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * What one or several loops use of the limits that a node's loops share
 * (node/replica/shared_limits.h). */
#pragma once

#include <stdint.h>

struct shared_use {
    uint64_t keys, dead_keys; /* as in struct store_status */
    uint64_t key_memory;      /* store_key_memory, which includes `hint_memory` */
    uint64_t hint_memory, sorted_memory, tls_memory;
    uint64_t hint_bytes, unsynced_bytes;
    /* While purging waits: the new keys in a day, and those that absent regions have written
     * already (node/status/forecast.c). */
    uint64_t daily_keys, awaited_keys;
};

void shared_use_add(struct shared_use *sum, const struct shared_use *part);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The cursor of `list` and `drop`: a ring position, and a checksum that binds it to the cluster and
 * the query. Both have 8 bytes, little-endian. Nodes accept each other's cursors, and the gateway
 * makes them for Redis's SCAN, so this never changes. */
#pragma once

#include "proto/base/bits.h"
#include "proto/base/hash.h"

enum { LIST_CURSOR_SIZE = 16 };

static inline uint64_t list_cursor_check(const uint8_t ring_seed[static HASH_KEY_SIZE],
                                         uint64_t position, struct bytes bucket,
                                         struct bytes prefix, bool registers)
{
    const uint64_t query = ring_position(ring_seed, bucket, prefix) + registers;
    const uint128 product = (uint128)position * query;

    return (((uint64_t)product + position) ^ (uint64_t)(product >> 64)) + query;
}

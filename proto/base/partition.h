/* SPDX-License-Identifier: Apache-2.0
 *
 * Positions on the ring, and the partitions in which they lie. The number of partitions is a power
 * of two, which may be 1, and a position's highest bits are the number of its partition. */
#pragma once

#include "proto/base/bits.h"

/* How many bits of a position name its partition. */
static inline unsigned partition_bits(unsigned partitions)
{
    return BITS_FIRST(partitions);
}

/* The other bits, in which the positions of one partition differ. */
static inline uint64_t partition_mask(unsigned partitions)
{
    return UINT64_MAX / partitions;
}

static inline unsigned partition_of(uint64_t position, unsigned partitions)
{
    /* A shift would be undefined for a single partition. */
    return (unsigned)((uint128)position * partitions >> 64);
}

static inline uint64_t partition_start(unsigned partition, unsigned partitions)
{
    return partition * (partition_mask(partitions) + 1);
}

/* The last position of the partition in which `position` lies. */
static inline uint64_t partition_last(uint64_t position, unsigned partitions)
{
    return position | partition_mask(partitions);
}

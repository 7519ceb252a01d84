/* SPDX-License-Identifier: Apache-2.0
 *
 * Seeded pseudo-random numbers for decisions that must replay (whom to ping, whom to ask).
 * Never for secrets: those come from libsodium, through the driver. SplitMix64 (Steele, Lea and
 * Flood, OOPSLA 2014). */
#pragma once

#include "proto/base/base.h"
#include "proto/base/bits.h"

struct prng {
    uint64_t state; /* any value is a good seed */
};

/* The finaliser of SplitMix64: every bit of the input moves every bit of the output. */
static inline uint64_t prng_mix(uint64_t z)
{
    z = (z ^ (z >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ (z >> 27)) * UINT64_C(0x94d049bb133111eb);
    return z ^ (z >> 31);
}

static inline uint64_t prng_next(struct prng *prng)
{
    return prng_mix(prng->state += UINT64_C(0x9e3779b97f4a7c15));
}

/* Uniform in [0, bound) up to a bias of bound / 2^64; `bound` > 0. */
static inline uint64_t prng_below(struct prng *prng, uint64_t bound)
{
    assert(bound > 0);
    return (uint64_t)(((uint128)prng_next(prng) * bound) >> 64);
}

/* True in `per_million` of a million cases. */
static inline bool prng_chance(struct prng *prng, uint32_t per_million)
{
    return prng_below(prng, 1000000) < per_million;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/placement/cost.h"

#include "proto/base/bits.h"
#include "proto/base/memory.h"
#include "proto/base/prng.h"

enum { RATIO_BITS = 20, VALUE_BITS = 31 };

static uint64_t key_of(const uint8_t *seed, uint8_t kind, uint64_t number)
{
    uint8_t bytes[9] = {kind};

    bytes_store64(bytes + 1, number);
    return hash64(seed, bytes_of(bytes, sizeof(bytes)));
}

void cost_init(struct cost *cost, const struct placement_input *input, const uint64_t *shares)
{
    uint64_t whole = (uint64_t)input->partitions << SHARE_BITS;

    *cost = (struct cost){
        .nodes = mem_alloc(input->node_count * sizeof(*cost->nodes)),
        .partitions = mem_alloc(input->partitions * sizeof(*cost->partitions)),
        .ratios = mem_alloc(input->node_count * sizeof(*cost->ratios)),
    };
    for (unsigned p = 0; p < input->partitions; p++)
        cost->partitions[p] = key_of(input->seed, 'p', p);
    for (unsigned i = 0; i < input->node_count; i++) {
        uint64_t share = MAX(shares[i], UINT64_C(1));

        assert(share <= whole);
        cost->nodes[i] = key_of(input->seed, 'n', input->nodes[i].id);
        if (share < whole)
            cost->ratios[i] = ((2 * whole - share) << RATIO_BITS) / share;
    }
}

void cost_fini(struct cost *cost)
{
    mem_free(cost->nodes);
    mem_free(cost->partitions);
    mem_free(cost->ratios);
    *cost = (struct cost){0};
}

uint64_t cost_of(const struct cost *cost, unsigned partition, unsigned node)
{
    uint64_t u = prng_mix(cost->partitions[partition] ^ cost->nodes[node]) >> 32;
    uint64_t value = (u << VALUE_BITS) / ((UINT64_C(2) << 32) - u);
    uint128 wide = (uint128)value * cost->ratios[node];

    wide >>= VALUE_BITS + RATIO_BITS - COST_BITS;
    return wide > UINT64_MAX ? UINT64_MAX : (uint64_t)wide;
}

uint64_t cost_dither(const struct cost *cost, unsigned node)
{
    return prng_mix(cost->nodes[node]) >> (64 - SHARE_BITS);
}

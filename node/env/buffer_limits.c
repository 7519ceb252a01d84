/* SPDX-License-Identifier: Apache-2.0 */
#include "node/env/buffer_limits.h"

enum {
    PROCESS_BYTES = 6 << 20,  /* code, stacks, gossip and the admin port */
    LOOP_BYTES = 2 << 20,     /* a loop's buffers of fixed size */
    RESERVE_BYTES = 56 << 20, /* keys may not take this much of a loop's memory, ... */
    RESERVE_PERCENT = 60,     /* ... or this percentage of it, if that is less */
    ROOM_MIN = 16 << 20,      /* with less room, values of 1 MiB would hardly get through */
    WAITING_BYTES_MAX = 256 << 20,
};

constexpr uint64_t UNLIMITED = UINT64_C(1) << 50;

static uint64_t key_bytes_max(uint64_t memory_max)
{
    return memory_max - MIN(RESERVE_BYTES, memory_max / 100 * RESERVE_PERCENT);
}

static uint64_t room_of(const struct node_config *config, uint64_t key_bytes)
{
    const uint64_t taken = key_bytes + LOOP_BYTES + PROCESS_BYTES / config->loops;

    if (config->memory_max == 0)
        return UNLIMITED;
    return MAX(config->memory_max - MIN(taken, config->memory_max), ROOM_MIN);
}

/* The shares need not add up to the room, because no load fills all of them at once. The rest is
 * for short-lived copies and for the allocator. A limit that the operator has set holds even if it
 * is larger than its share. */
struct buffer_limits buffer_limits_of(const struct node_config *config, uint64_t key_bytes)
{
    const uint64_t room = room_of(config, key_bytes);
    const uint64_t chosen_half = config->chosen.inflight / 2;

    return (struct buffer_limits){
        .key_bytes = config->memory_max ? key_bytes_max(config->memory_max) : UNLIMITED,
        .room = room,
        .inflight = MAX(room / 6, config->chosen.inflight),
        .client = MAX(room / 16, config->chosen.client),
        .unsent = MAX(room / 8, chosen_half),
        .partial = MAX(room / 16, chosen_half),
        .peer = room / 32,
        .reads = room / 32,
        .tls = room / BUFFER_LIMITS_TLS_PART,
        .handshakes = room / 16,
        .waiting = MIN(room / 16, WAITING_BYTES_MAX),
        .ids = room / 16,
        .spare = room / 64,
        .store = {.unsynced = MAX(room / 8, config->chosen.unsynced),
                  .buffer = room / 16,
                  .keys = key_bytes_max(config->memory_max)}};
}

uint64_t buffer_limits_key_claim(const struct node_config *config, uint64_t key_bytes)
{
    const uint64_t max = config->memory_max, keys_max = key_bytes_max(max);
    const double full = key_bytes < keys_max ? (double)key_bytes / (double)keys_max : 1.;
    const uint64_t reserved = (uint64_t)(full * (double)(max - keys_max));

    return key_bytes + reserved;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Preloaded into each node of a test: `getrandom` gives bytes that follow from the number in
 * NODE_SEED (seeds.py). It is apart from faults.c, which makes other system calls slower.
 *
 * Each thread has a sequence of its own, chosen by the order in which the threads first draw. A
 * node draws its ids and seeds before its loops start, so these do not depend on timing. */
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/random.h>

/* SplitMix64 */
static uint64_t draw(uint64_t *state)
{
    uint64_t bits = *state += 0x9e3779b97f4a7c15;

    bits = (bits ^ bits >> 30) * 0xbf58476d1ce4e5b9;
    bits = (bits ^ bits >> 27) * 0x94d049bb133111eb;
    return bits ^ bits >> 31;
}

static uint64_t first_state(void)
{
    static atomic_uint threads;
    const char *text = getenv("NODE_SEED");
    uint64_t seed;

    if (!text) /* Otherwise every process would draw the same bytes. */
        abort();
    seed = strtoull(text, NULL, 16) + threads++;
    return draw(&seed);
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
ssize_t getrandom(void *data, size_t size, unsigned)
{
    static thread_local uint64_t state;
    uint8_t *bytes = data;

    if (state == 0)
        state = first_state();
    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)draw(&state);
    return (ssize_t)size;
}

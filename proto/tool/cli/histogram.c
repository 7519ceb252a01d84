/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/cli/histogram.h"

#include "proto/base/bits.h"

/* With N = 2^HISTOGRAM_SUB_BITS, each value below N has its own bucket. Above that, each power of
 * two is divided into N buckets. */
static unsigned bucket_of(uint64_t us)
{
    const uint64_t top = (UINT64_C(1) << 40) - 1;
    unsigned shift;

    us = MIN(us, top);
    if (us < 1 << HISTOGRAM_SUB_BITS)
        return (unsigned)us;
    shift = BITS_LAST(us) - HISTOGRAM_SUB_BITS;
    return ((shift + 1) << HISTOGRAM_SUB_BITS) +
           (unsigned)((us >> shift) - (1 << HISTOGRAM_SUB_BITS));
}

static uint64_t bucket_top(unsigned bucket)
{
    const unsigned octave = bucket >> HISTOGRAM_SUB_BITS;
    const uint64_t sub = bucket & ((1 << HISTOGRAM_SUB_BITS) - 1);

    if (octave == 0)
        return sub;
    return ((sub + (1 << HISTOGRAM_SUB_BITS) + 1) << (octave - 1)) - 1;
}

void histogram_add(struct histogram *histogram, uint64_t us)
{
    const unsigned bucket = bucket_of(us);

    assert(bucket < HISTOGRAM_BUCKETS);
    histogram->buckets[bucket]++;
    histogram->count++;
    histogram->max_us = MAX(histogram->max_us, us);
}

void histogram_join(struct histogram *histogram, const struct histogram *other)
{
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++)
        histogram->buckets[i] += other->buckets[i];
    histogram->count += other->count;
    histogram->max_us = MAX(histogram->max_us, other->max_us);
}

uint64_t histogram_quantile(const struct histogram *histogram, unsigned per_mille)
{
    const uint64_t wanted = (histogram->count * per_mille + 999) / 1000;
    uint64_t seen = 0;

    for (unsigned i = 0; i < HISTOGRAM_BUCKETS && wanted; i++) {
        seen += histogram->buckets[i];
        if (seen >= wanted)
            return MIN(bucket_top(i), histogram->max_us);
    }
    return histogram->max_us;
}

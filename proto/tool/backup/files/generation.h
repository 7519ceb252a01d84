/* SPDX-License-Identifier: Apache-2.0
 *
 * A manifest is named NUMBER.GENERATION. Two directories may be copied to one place, so different
 * backups must not get the same name. The generation therefore has these fields, from the highest
 * bit down:
 *
 *     10 bits   rewrites; each removes at least one of the manifest's 640 layers, so they fit
 *     20 bits   series: drawn for the first backup of a directory
 *      1 bit    the backup is far smaller than the one before
 *     22 bits   drawn for each file
 *
 * They share one number, because a tool of 0.4 knows no other form of name, and would remove the
 * layers of such a manifest as unused. */
#pragma once

#include "proto/base/base.h"

enum {
    GENERATION_RANDOM_BITS = 22,
    GENERATION_SHRUNK = 1 << GENERATION_RANDOM_BITS,
    GENERATION_SERIES_SHIFT = GENERATION_RANDOM_BITS + 1,
    GENERATION_REWRITES_SHIFT = GENERATION_SERIES_SHIFT + 20,
    SERIES_COUNT = 1 << 20,
    /* The series of new backups in a directory that release 0.4 began. The backups of 0.4 have 0 in
     * that field. */
    SERIES_CONTINUED = 1,
};

static inline uint32_t generation_series_field(uint64_t generation)
{
    return (generation >> GENERATION_SERIES_SHIFT) % SERIES_COUNT;
}

static inline bool generation_is_of_0_4(uint64_t generation)
{
    return generation_series_field(generation) == 0;
}

static inline uint32_t generation_series(uint64_t generation)
{
    return generation_is_of_0_4(generation) ? SERIES_CONTINUED
                                            : generation_series_field(generation);
}

/* Returns the generation of a new manifest. For the first backup of a directory, pass 0 as
 * `series`, and a new series is drawn. */
static inline uint64_t generation_first(uint32_t series, bool shrunk, uint64_t random)
{
    const uint64_t field = series ? series : 2 + (random >> 32) % (SERIES_COUNT - 2);

    return field << GENERATION_SERIES_SHIFT | (shrunk ? GENERATION_SHRUNK : 0) |
           random % GENERATION_SHRUNK;
}

static inline uint64_t generation_next(uint64_t generation, uint64_t random)
{
    return generation - generation % GENERATION_SHRUNK + random % GENERATION_SHRUNK +
           (UINT64_C(1) << GENERATION_REWRITES_SHIFT);
}

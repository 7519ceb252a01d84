/* SPDX-License-Identifier: Apache-2.0
 *
 * The pairs of levels that are worth measuring, and what follows from their definitions
 * (deploy/manual/use/quorums.md). The others add nothing: while an owner is up, `any` behaves like
 * `one`, and with three owners `two` and `three` are `quorum` and `all`. */
#include "proto/base/bits.h"
#include "proto/tool/consistency/survey.h"

struct levels {
    enum shoal_consistency write, read;
};

static const struct levels with_one_region[] = {
    {SHOAL_CONSISTENCY_ONE, SHOAL_CONSISTENCY_ONE},
    {SHOAL_CONSISTENCY_ONE, SHOAL_CONSISTENCY_QUORUM},
    {SHOAL_CONSISTENCY_QUORUM, SHOAL_CONSISTENCY_ONE},
    {SHOAL_CONSISTENCY_QUORUM, SHOAL_CONSISTENCY_QUORUM},
    {SHOAL_CONSISTENCY_ONE, SHOAL_CONSISTENCY_ALL},
    {SHOAL_CONSISTENCY_ALL, SHOAL_CONSISTENCY_ONE},
};

static const struct levels within_a_region[] = {
    {SHOAL_CONSISTENCY_LOCAL_ONE, SHOAL_CONSISTENCY_LOCAL_ONE},
    {SHOAL_CONSISTENCY_LOCAL_QUORUM, SHOAL_CONSISTENCY_LOCAL_ONE},
    {SHOAL_CONSISTENCY_LOCAL_QUORUM, SHOAL_CONSISTENCY_LOCAL_QUORUM},
};

static const struct levels between_regions[] = {
    {SHOAL_CONSISTENCY_LOCAL_QUORUM, SHOAL_CONSISTENCY_LOCAL_QUORUM},
    {SHOAL_CONSISTENCY_QUORUM, SHOAL_CONSISTENCY_QUORUM},
    {SHOAL_CONSISTENCY_LOCAL_QUORUM, SHOAL_CONSISTENCY_EACH_QUORUM},
    {SHOAL_CONSISTENCY_EACH_QUORUM, SHOAL_CONSISTENCY_LOCAL_QUORUM},
};

/* Returns how many owners the level needs in a region that counts for it. */
static unsigned needed(enum shoal_consistency level, const struct survey_region *region)
{
    if (level == SHOAL_CONSISTENCY_ONE || level == SHOAL_CONSISTENCY_LOCAL_ONE)
        return 1;
    return level == SHOAL_CONSISTENCY_ALL ? region->owners : region->owners / 2 + 1;
}

/* Returns how many regions the level needs, including the one in which the request is made. */
static unsigned regions_needed(const struct survey *survey, enum shoal_consistency level)
{
    if (level == SHOAL_CONSISTENCY_EACH_QUORUM || level == SHOAL_CONSISTENCY_ALL)
        return survey->region_count;
    return level == SHOAL_CONSISTENCY_QUORUM ? survey->region_count / 2 + 1 : 1;
}

/* Returns the fewest failed owners that can stop a request in the region `home`. They stop either
 * that region, or so many of the others that too few are left. */
static unsigned fewest_to_stop(const struct survey *survey, enum shoal_consistency level,
                               unsigned home)
{
    unsigned fewest = UINT32_MAX;

    for (unsigned stopped = 1; stopped < 1U << survey->region_count; stopped++) {
        const unsigned left = survey->region_count - BITS_COUNT(stopped);
        unsigned failed = 0;

        for (unsigned i = 0; i < survey->region_count; i++) {
            if (stopped >> i & 1)
                failed += survey->regions[i].owners - needed(level, &survey->regions[i]) + 1;
        }
        if ((stopped >> home & 1) || left < regions_needed(survey, level))
            fewest = MIN(fewest, failed);
    }
    return fewest;
}

/* Whether the levels promise a fresh read. The write and the read must have a region in common, and
 * an owner within that region. */
static bool overlap(const struct survey *survey, struct levels levels, unsigned region)
{
    const struct survey_region *there = &survey->regions[region];
    const unsigned regions =
        regions_needed(survey, levels.write) + regions_needed(survey, levels.read);

    return (region == 0 || regions > survey->region_count) &&
           needed(levels.write, there) + needed(levels.read, there) > there->owners;
}

/* With fewer than three owners, some levels mean the same. */
static bool repeats_a_pair(const struct survey *survey, struct levels levels)
{
    const struct survey_region *home = &survey->regions[0];

    for (unsigned i = 0; i < survey->pair_count; i++) {
        if (needed(survey->pairs[i].write, home) == needed(levels.write, home) &&
            needed(survey->pairs[i].read, home) == needed(levels.read, home))
            return true;
    }
    return false;
}

static void add_pairs(struct survey *survey, const struct levels *list, size_t count,
                      unsigned region)
{
    for (const struct levels *levels = list; levels < list + count; levels++) {
        struct survey_pair *pair = &survey->pairs[survey->pair_count];
        const unsigned stop_write = fewest_to_stop(survey, levels->write, 0);
        const unsigned stop_read = fewest_to_stop(survey, levels->read, region);

        if (region == 0 && repeats_a_pair(survey, *levels))
            continue;
        assert(survey->pair_count < SURVEY_PAIRS_MAX);
        survey->pair_count++;
        pair->write = levels->write;
        pair->read = levels->read;
        pair->region = region;
        pair->promised = overlap(survey, *levels, region);
        pair->tolerated = MAX(MIN(stop_write, stop_read), 1U) - 1;
    }
}

void survey_choose_pairs(struct survey *survey)
{
    if (survey->region_count == 1)
        add_pairs(survey, with_one_region, ARRAY_SIZE(with_one_region), 0);
    else
        add_pairs(survey, within_a_region, ARRAY_SIZE(within_a_region), 0);
    for (unsigned region = 1; region < survey->region_count; region++)
        add_pairs(survey, between_regions, ARRAY_SIZE(between_regions), region);
}

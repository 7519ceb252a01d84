/* SPDX-License-Identifier: Apache-2.0 */
#include "node/metrics/levels.h"

#include "proto/metrics/exposition.h"

const char *level_row_name(unsigned row)
{
    static const char *const numbers[LEVEL_NUMBER_ROWS] = {"1", "2", "3", "4+"};

    assert(row < LEVEL_ROWS);
    if (row < LEVEL_NUMBER_ROWS)
        return numbers[row];
    return consistency_name((enum consistency)(row - LEVEL_NUMBER_ROWS + 1));
}

/* All levels are shown from the start, so that a level's first use is seen as an increase. */
void level_counts_text(const struct level_counts *counts, struct buffer *text)
{
    static const struct {
        const char *name, *write_level, *help;
    } series[LEVEL_COUNTS] = {
        [LEVEL_READS] = {"shoal_level_reads_total", NULL,
                         "Successful gets that this node coordinated, by consistency level. A get "
                         "at sloppy_quorum, or with quorums of its own, counts under its r."},
        [LEVEL_WRITES] =
            {"shoal_level_writes_total", NULL,
             "Successful writes that this node coordinated, by consistency level. A "
             "write at sloppy_quorum, or with quorums of its own, counts under its w."},
        [LEVEL_FALLBACK_WRITES] = {"shoal_level_fallback_writes_total", NULL,
                                   "Successful writes that met their quorum only with the help of "
                                   "a fallback."},
        [LEVEL_SAMPLED] = {"shoal_level_sampled_reads_total", NULL,
                           "Gets whose answer was then compared with all owners in this region; "
                           "read_repair_chance chooses them."},
        [LEVEL_STALE_AFTER_ONE] = {"shoal_level_possibly_stale_reads_total", "one",
                                   "Sampled gets that may have missed a write which was "
                                   "acknowledged at write_level. This is an upper bound, because "
                                   "it includes writes that were still under way."},
        [LEVEL_STALE_AFTER_QUORUM] = {"shoal_level_possibly_stale_reads_total", "quorum", NULL},
    };

    for (unsigned i = 0; i < LEVEL_COUNTS; i++) {
        if (series[i].help)
            exposition_family(text, series[i].name, EXPOSITION_COUNTER, series[i].help);
        for (unsigned row = 0; row < LEVEL_ROWS; row++) {
            const struct exposition_label labels[] = {{"level", level_row_name(row)},
                                                      {"write_level", series[i].write_level}};

            exposition_sample(text, series[i].name, labels, series[i].write_level ? 2 : 1,
                              counts->of[row][i], EXPOSITION_NUMBER);
        }
    }
}

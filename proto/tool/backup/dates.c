/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/dates.h"

#include "proto/base/memory.h"

enum { TOLERANCE_MS = 3600 * 1000 };

/* Sets the dates that lie in the future to 0. No later backup contradicts the newest ones, so only
 * the current time can show that their dates are too late. But if all backups seem to be in the
 * future, it is this machine's clock that is wrong. */
static void forget_future(uint64_t *dates_ms, size_t count, uint64_t now_ms)
{
    bool has_past = false;

    for (size_t i = 0; i < count; i++)
        has_past |= dates_ms[i] != 0 && dates_ms[i] <= now_ms + TOLERANCE_MS;
    for (size_t i = 0; i < count && has_past; i++)
        if (dates_ms[i] > now_ms + TOLERANCE_MS)
            dates_ms[i] = 0;
}

/* Returns how many of the dates, which are in descending order, are at or after `date_ms`. */
static unsigned count_from(const uint64_t *dates_ms, unsigned count, uint64_t date_ms)
{
    return LOWER_BOUND(at, count, dates_ms[at] >= date_ms);
}

/* Keeps the longest ascending subsequence of the dates, and sets the others to 0. If several are
 * equally long, it keeps the one with the earliest backups. */
static void forget_disordered(uint64_t *dates_ms, size_t count)
{
    /* beginnings[n - 1] is the latest date with which an ascending subsequence of length n
     * begins. */
    CLEANUP(mem_freep) uint64_t *beginnings = mem_alloc((count + 1) * sizeof(*beginnings));
    CLEANUP(mem_freep) unsigned *lengths = mem_alloc((count + 1) * sizeof(*lengths));
    unsigned longest = 0;
    uint64_t last_ms = 0;

    for (size_t i = count; i-- > 0;) {
        if (dates_ms[i] == 0)
            continue;
        lengths[i] = 1 + count_from(beginnings, longest, dates_ms[i]);
        beginnings[lengths[i] - 1] = dates_ms[i];
        longest = MAX(longest, lengths[i]);
    }
    for (size_t i = 0; i < count; i++) {
        if (longest > 0 && lengths[i] == longest && dates_ms[i] >= last_ms) {
            last_ms = dates_ms[i];
            longest--;
        } else {
            dates_ms[i] = 0;
        }
    }
}

void dates_correct(uint64_t *dates_ms, size_t count, uint64_t now_ms)
{
    uint64_t next_ms = DATE_UNKNOWN;

    forget_future(dates_ms, count, now_ms);
    forget_disordered(dates_ms, count);
    for (size_t i = count; i-- > 0;)
        next_ms = dates_ms[i] = dates_ms[i] ? dates_ms[i] : next_ms;
}

uint64_t *dates_of_backups(struct backup_dir *dir, uint64_t now_ms)
{
    CLEANUP(mem_freep) struct backup_info *info = mem_alloc(sizeof(*info));
    uint64_t *dates_ms = mem_alloc((backup_count(dir) + 1) * sizeof(*dates_ms));

    for (size_t i = 0; i < backup_count(dir); i++)
        dates_ms[i] = backup_info(dir, i, info) ? info->ended_ms : 0;
    dates_correct(dates_ms, backup_count(dir), now_ms);
    return dates_ms;
}

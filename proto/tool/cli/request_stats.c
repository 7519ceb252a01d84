/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/cli/request_stats.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* When the table is full, further codes are counted in its last row. */
static void count(struct request_stats *stats, const char *code, uint64_t times)
{
    unsigned i = 0;

    while (i < stats->code_count && strcmp(stats->codes[i].code, code) != 0)
        i++;
    if (i == stats->code_count && i < REQUEST_STATS_CODES_MAX)
        (void)snprintf(stats->codes[stats->code_count++].code, SHOAL_CODE_SIZE, "%s", code);
    stats->codes[MIN(i, (unsigned)REQUEST_STATS_CODES_MAX - 1)].count += times;
}

void request_stats_add(struct request_stats *stats, const struct shoal_reply *reply)
{
    histogram_add(&stats->latencies, reply->latency_us);
    if (!reply->failed)
        return;
    stats->failed++;
    count(stats, reply->code, 1);
}

void request_stats_join(struct request_stats *stats, const struct request_stats *other)
{
    histogram_join(&stats->latencies, &other->latencies);
    stats->failed += other->failed;
    for (unsigned i = 0; i < other->code_count; i++)
        count(stats, other->codes[i].code, other->codes[i].count);
}

const char *request_stats_errors(const struct request_stats *stats, char *text, size_t size)
{
    size_t at = 0;

    if (stats->code_count == 0)
        return "none";
    for (unsigned i = 0; i < stats->code_count && at < size; i++)
        at += (size_t)snprintf(text + at, size - at, "%s%s %" PRIu64, i ? ", " : "",
                               stats->codes[i].code, stats->codes[i].count);
    return text;
}

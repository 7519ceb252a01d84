/* SPDX-License-Identifier: Apache-2.0 */
#include "deploy/tool/cli/tally.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Past the last place, the codes are counted together in it. */
static void count(struct tally *tally, const char *code, uint64_t times)
{
    unsigned i = 0;

    while (i < tally->code_count && strcmp(tally->codes[i].code, code) != 0)
        i++;
    if (i == tally->code_count && i < TALLY_CODES_MAX)
        (void)snprintf(tally->codes[tally->code_count++].code, SHOAL_CODE_SIZE, "%s", code);
    tally->codes[MIN(i, (unsigned)TALLY_CODES_MAX - 1)].count += times;
}

void tally_add(struct tally *tally, const struct shoal_reply *reply)
{
    histogram_add(&tally->latencies, reply->latency_us);
    if (!reply->failed)
        return;
    tally->failed++;
    count(tally, reply->code, 1);
}

void tally_join(struct tally *tally, const struct tally *other)
{
    histogram_join(&tally->latencies, &other->latencies);
    tally->failed += other->failed;
    for (unsigned i = 0; i < other->code_count; i++)
        count(tally, other->codes[i].code, other->codes[i].count);
}

const char *tally_errors(const struct tally *tally, char *text, size_t size)
{
    size_t at = 0;

    if (tally->code_count == 0)
        return "none";
    for (unsigned i = 0; i < tally->code_count && at < size; i++)
        at += (size_t)snprintf(text + at, size - at, "%s%s %" PRIu64, i ? ", " : "",
                               tally->codes[i].code, tally->codes[i].count);
    return text;
}

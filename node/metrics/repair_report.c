/* SPDX-License-Identifier: Apache-2.0 */
#include "node/metrics/repair_report.h"

static_assert(SURVEY_DAMAGED == 16, "those before it have a bit of the mask each");

void survey_report_add(struct survey_report *sum, const struct survey_report *part)
{
    for (unsigned i = 0; i < SURVEY_FIELDS; i++) {
        const bool highest = (i >= SURVEY_BEHIND_MS && i <= SURVEY_CHANGED) || i == SURVEY_LEFT_MS;

        sum->of[i] = highest ? MAX(sum->of[i], part->of[i]) : sum->of[i] + part->of[i];
    }
}

void survey_report_age(struct survey_report *report, uint64_t passed_ms)
{
    for (unsigned i = SURVEY_BEHIND_MS; i <= SURVEY_OLDEST_MS; i++)
        report->of[i] += report->of[i] ? passed_ms : 0;
}

void survey_report_encode(const struct survey_report *report, struct bytes behind,
                          struct buffer *buffer)
{
    unsigned mask = 0;

    for (unsigned i = 0; i < SURVEY_DAMAGED; i++)
        mask |= report->of[i] ? 1U << i : 0;
    buffer_append_u16(buffer, (uint16_t)mask);
    for (; mask; mask &= mask - 1)
        buffer_append_u64(buffer, report->of[__builtin_ctz(mask)]);
    buffer_append_u16(buffer, (uint16_t)behind.size);
    buffer_append(buffer, behind.data, behind.size);
    if (report->of[SURVEY_DAMAGED])
        buffer_append_u64(buffer, report->of[SURVEY_DAMAGED]);
}

bool survey_report_decode(struct bytes bytes, struct survey_report *ret_report,
                          struct bytes *ret_behind)
{
    struct reader reader = {.rest = bytes};

    *ret_report = (struct survey_report){0};
    for (unsigned mask = reader_u16(&reader); mask; mask &= mask - 1)
        ret_report->of[__builtin_ctz(mask)] = reader_u64(&reader);
    *ret_behind = reader_bytes(&reader, reader_u16(&reader));
    if (reader.rest.size >= sizeof(uint64_t))
        ret_report->of[SURVEY_DAMAGED] = reader_u64(&reader);
    return !reader.failed;
}

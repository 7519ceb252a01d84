/* SPDX-License-Identifier: Apache-2.0 */
#include "node/metrics/repair_report.h"

static_assert(REPORT_DAMAGED == 16, "those before it have a bit of the mask each");

void repair_report_add(struct repair_report *sum, const struct repair_report *part)
{
    for (unsigned i = 0; i < REPORT_FIELDS; i++) {
        const bool highest = (i >= REPORT_BEHIND_MS && i <= REPORT_CHANGED) || i == REPORT_LEFT_MS;

        sum->of[i] = highest ? MAX(sum->of[i], part->of[i]) : sum->of[i] + part->of[i];
    }
}

void repair_report_age(struct repair_report *report, uint64_t passed_ms)
{
    for (unsigned i = REPORT_BEHIND_MS; i <= REPORT_OLDEST_MS; i++)
        report->of[i] += report->of[i] ? passed_ms : 0;
}

void repair_report_encode(const struct repair_report *report, struct bytes behind,
                          struct bytes figures, struct buffer *buffer)
{
    const bool copies = report->of[REPORT_COPIED_BYTES] || report->of[REPORT_BYTES_PER_S];
    unsigned mask = 0;

    for (unsigned i = 0; i < REPORT_DAMAGED; i++)
        mask |= report->of[i] ? 1U << i : 0;
    buffer_append_u16(buffer, (uint16_t)mask);
    for (; mask; mask &= mask - 1)
        buffer_append_u64(buffer, report->of[__builtin_ctz(mask)]);
    buffer_append_u16(buffer, (uint16_t)behind.size);
    buffer_append(buffer, behind.data, behind.size);
    if (report->of[REPORT_DAMAGED] || figures.size > 0 || copies)
        buffer_append_u64(buffer, report->of[REPORT_DAMAGED]);
    if (figures.size > 0 || copies) {
        buffer_append_u32(buffer, (uint32_t)figures.size);
        buffer_append(buffer, figures.data, figures.size);
    }
    for (unsigned i = REPORT_COPIED_BYTES; copies && i < REPORT_FIELDS; i++)
        buffer_append_u64(buffer, report->of[i]);
}

bool repair_report_decode(struct bytes bytes, struct repair_report *ret_report,
                          struct bytes *ret_behind, struct bytes *ret_figures)
{
    struct reader reader = {.rest = bytes};

    *ret_report = (struct repair_report){0};
    for (unsigned mask = reader_u16(&reader); mask; mask &= mask - 1)
        ret_report->of[__builtin_ctz(mask)] = reader_u64(&reader);
    *ret_behind = reader_bytes(&reader, reader_u16(&reader));
    if (reader.rest.size >= sizeof(uint64_t))
        ret_report->of[REPORT_DAMAGED] = reader_u64(&reader);
    *ret_figures =
        reader_bytes(&reader, reader.rest.size >= sizeof(uint32_t) ? reader_u32(&reader) : 0);
    for (unsigned i = REPORT_COPIED_BYTES;
         i < REPORT_FIELDS && reader.rest.size >= sizeof(uint64_t); i++)
        ret_report->of[i] = reader_u64(&reader);
    return !reader.failed;
}

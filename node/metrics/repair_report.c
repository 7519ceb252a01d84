/* SPDX-License-Identifier: Apache-2.0 */
#include "node/metrics/repair_report.h"

#include "proto/base/bits.h"
#include "proto/base/varint.h"

static_assert(REPORT_DAMAGED == 16, "those before it have a bit of the mask each");
static_assert(REPORT_FIELDS == 19, "a new field must follow the findings on the wire");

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

static void append_sized(struct buffer *buffer, struct bytes bytes)
{
    buffer_append_u32(buffer, (uint32_t)bytes.size);
    buffer_append(buffer, bytes.data, bytes.size);
}

void repair_report_encode(const struct repair_report *report, struct report_parts parts,
                          struct buffer *buffer)
{
    const bool copies = report->of[REPORT_COPIED_BYTES] || report->of[REPORT_BYTES_PER_S] ||
                        parts.findings.size > 0;
    unsigned mask = 0;

    for (unsigned i = 0; i < REPORT_DAMAGED; i++)
        mask |= report->of[i] ? 1U << i : 0;
    buffer_append_u16(buffer, (uint16_t)mask);
    BITS_FOR_EACH (i, mask)
        buffer_append_u64(buffer, report->of[i]);
    buffer_append_u16(buffer, (uint16_t)parts.behind.size);
    buffer_append(buffer, parts.behind.data, parts.behind.size);
    if (report->of[REPORT_DAMAGED] || parts.figures.size > 0 || copies)
        buffer_append_u64(buffer, report->of[REPORT_DAMAGED]);
    if (parts.figures.size > 0 || copies)
        append_sized(buffer, parts.figures);
    for (unsigned i = REPORT_COPIED_BYTES; copies && i < REPORT_FIELDS; i++)
        buffer_append_u64(buffer, report->of[i]);
    if (parts.findings.size > 0)
        append_sized(buffer, parts.findings);
}

static struct bytes read_sized(struct reader *reader)
{
    return reader_bytes(reader, reader->rest.size >= sizeof(uint32_t) ? reader_u32(reader) : 0);
}

bool repair_report_decode(struct bytes bytes, struct repair_report *ret_report,
                          struct report_parts *ret_parts)
{
    struct reader reader = {.rest = bytes};

    *ret_report = (struct repair_report){0};
    BITS_FOR_EACH (i, reader_u16(&reader))
        ret_report->of[i] = reader_u64(&reader);
    ret_parts->behind = reader_bytes(&reader, reader_u16(&reader));
    if (reader.rest.size >= sizeof(uint64_t))
        ret_report->of[REPORT_DAMAGED] = reader_u64(&reader);
    ret_parts->figures = read_sized(&reader);
    for (unsigned i = REPORT_COPIED_BYTES;
         i < REPORT_FIELDS && reader.rest.size >= sizeof(uint64_t); i++)
        ret_report->of[i] = reader_u64(&reader);
    ret_parts->findings = read_sized(&reader);
    return !reader.failed;
}

void repair_tally_encode(struct repair_tally tally, struct buffer *buffer)
{
    for (unsigned i = 0; i < TALLY_FIELDS; i++)
        buffer_append_varint(buffer, tally.of[i]);
}

bool repair_tally_decode(struct bytes bytes, struct repair_tally *ret_tally)
{
    struct reader reader = {.rest = bytes};

    for (unsigned i = 0; i < TALLY_FIELDS; i++)
        ret_tally->of[i] = reader_varint(&reader);
    return !reader.failed;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The payloads of a scan between nodes: a query, and behind it an owner's part. A part that fits
 * its query merges into keys that are in the range, and in order. */
#include "node/listing/merge.h"

#include <stdlib.h>

static void must(bool holds)
{
    if (!holds)
        abort();
}

static void check_merged(const struct scan_query *query, struct bytes merged)
{
    struct bytes former = {0};
    struct slice_record record;
    struct scan_part part;

    must(scan_part_decode(merged, &part));
    for (struct reader reader = slice_records(part.slice); slice_next(&reader, &record);) {
        const int order = bytes_compare(former, slice_place(&record));

        must(scan_covers(query, slice_place(&record)));
        must(former.size == 0 || (query->reverse ? order > 0 : order < 0));
        former = slice_place(&record);
    }
}

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct slice_record oversized;
    struct scan_query query;
    struct scan_part part;

    if (!scan_query_decode(bytes_of(data, size), &query))
        return 0;
    scan_query_encode(&query, &encoded);
    must(encoded.size <= size);
    if (scan_part_decode(bytes_of(data + encoded.size, size - encoded.size), &part) &&
        merge_part_fits(&query, &part) &&
        merge_parts((struct merge_parts){.at = &part,
                                         .count = 1,
                                         .partitions = LAYOUT_PARTITIONS_MIN,
                                         .reverse = query.reverse,
                                         .registers = query.registers},
                    &encoded, &oversized))
        check_merged(&query, buffer_bytes(&encoded));
    return 0;
}

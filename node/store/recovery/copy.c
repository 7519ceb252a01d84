/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/recovery/copy.h"

#include "node/store/private.h"

void store_copy_begin(struct store_copy *copy, const struct store *from,
                      const struct store_segment *segment)
{
    assert(!from->recovery);
    copy->from = from;
    copy->segment = segment->id;
    store_scan_start(&copy->scan, from->options.store_id, segment->id, segment->size,
                     SCAN_READ_SIZE);
}

/* Whether the index shows this very record. */
static bool is_live(const struct store_copy *copy, const struct scan_item *item)
{
    const struct entry *entry = store_state_find(copy->from, &item->record.record.key);

    assert(item->kind == SCAN_RECORD);
    return entry && entry->segment == copy->segment && entry->offset == item->offset;
}

int store_copy_next(struct store_copy *copy, struct store_record *ret_record, bool *ret_readable)
{
    struct scan_item item;

    for (;;) {
        store_scan_next(&copy->scan, &item);
        if (item.kind == SCAN_MORE)
            return STORE_COPY_E_READ;
        if (item.kind == SCAN_END)
            return STORE_COPY_E_END;
        if (item.kind != SCAN_RECORD || item.record.kind >= LOG_SEGMENTS || !is_live(copy, &item))
            continue;
        if (item.record.compressed && !item.object_damaged)
            item.object_damaged = !store_decompress(copy->from, &copy->codec, &item.record);
        *ret_record = item.record.record;
        *ret_readable = item.record.kind == LOG_PUT && !item.object_damaged;
        return 0;
    }
}

void store_copy_fini(struct store_copy *copy)
{
    store_scan_fini(&copy->scan);
    codec_fini(&copy->codec);
}

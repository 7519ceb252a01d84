/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/recovery/copy.h"

#include "node/store/private.h"
#include "proto/base/memory.h"

void store_copy_begin(struct store_copy *copy, const struct store *from,
                      const struct store_segment *segment)
{
    assert(!from->recovery);
    copy->from = from;
    copy->segment = segment->id;
    store_scan_start(&copy->scan, from->options.store_id, segment->id, segment->size,
                     SCAN_READ_SIZE);
}

/* Returns whether the key's entry in the index points to this very record. */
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

struct store_fresh_log {
    struct store_writer writer;
    struct store_segments segments;
};

struct store_fresh_log *store_fresh_log_new(uint64_t store_id, uint64_t segment_bytes)
{
    struct store_fresh_log *log = mem_alloc(sizeof(*log));
    const uint64_t size = segment_bytes ? segment_bytes : SEGMENT_SIZE_DEFAULT;

    *log = (struct store_fresh_log){.writer = {.store_id = store_id,
                                               .segment_bytes_min = size,
                                               .segment_bytes = size,
                                               .segments = &log->segments,
                                               .announced = true,
                                               .next_segment = 1,
                                               .next_chunk = 1,
                                               .next_sequence = 1,
                                               .synced_segment = 1}};
    return log;
}

uint64_t store_fresh_log_append(struct store_fresh_log *log, const struct store_record *record,
                                bool readable)
{
    struct log_record copy = {.kind = readable ? LOG_PUT : LOG_UNREADABLE, .record = *record};
    uint64_t segment, offset;

    if (!readable)
        copy.record.object = bytes_of(NULL, 0);
    (void)store_writer_append(&log->writer, &copy, &segment, &offset);
    return store_writer_unsynced(&log->writer);
}

void store_fresh_log_emit(struct store_fresh_log *log, struct effects *effects)
{
    store_writer_emit(&log->writer, effects);
}

void store_fresh_log_synced(struct store_fresh_log *log)
{
    store_writer_synced(&log->writer, log->writer.last_number);
    assert(store_writer_unsynced(&log->writer) == 0);
}

struct store_log_end store_fresh_log_end(const struct store_fresh_log *log)
{
    const struct store_writer *writer = &log->writer;

    return (struct store_log_end){writer->synced_offset > 0 ? writer->synced_segment : 0,
                                  writer->synced_offset};
}

void store_fresh_log_free(struct store_fresh_log *log)
{
    store_writer_fini(&log->writer);
    store_segments_fini(&log->segments);
    mem_free(log);
}

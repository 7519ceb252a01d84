/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/recovery/scan.h"

void store_scan_start(struct store_scan *scan, uint64_t store_id, uint64_t segment, uint64_t size,
                      uint64_t chunk_size)
{
    struct buffer buffer = scan->buffer;

    assert(chunk_size > 0);
    buffer_clear(&buffer);
    *scan = (struct store_scan){
        .store_id = store_id,
        .segment = segment,
        .size = size,
        .chunk_size = chunk_size,
        .read_size = chunk_size,
        .buffer = buffer,
    };
}

void store_scan_skip(struct store_scan *scan, uint64_t offset)
{
    assert(scan->fed == 0);
    scan->at = scan->fed = MIN(offset, scan->size);
}

void store_scan_fini(struct store_scan *scan)
{
    buffer_fini(&scan->buffer);
    *scan = (struct store_scan){0};
}

void store_scan_want(const struct store_scan *scan, uint64_t *ret_offset, uint64_t *ret_size)
{
    assert(scan->fed < scan->size);
    *ret_offset = scan->fed;
    *ret_size = MIN(scan->read_size, scan->size - scan->fed);
}

void store_scan_feed(struct store_scan *scan, struct bytes bytes, int error)
{
    uint64_t wanted = MIN(scan->read_size, scan->size - scan->fed);
    uint64_t begin = scan->fed - scan->buffer.size;

    buffer_consume(&scan->buffer, scan->at - begin); /* drops the bytes that were scanned */
    if (error != 0 && scan->read_size > SCAN_RETRY_SIZE) {
        scan->retry_until = scan->fed + wanted;
        scan->read_size = SCAN_RETRY_SIZE;
        return;
    }
    if (error != 0) {
        /* The unreadable bytes are replaced by 0xff, which is no valid header and fails the
         * checksums. */
        buffer_reserve(&scan->buffer, wanted);
        memset(scan->buffer.data + scan->buffer.size, 0xff, wanted);
        scan->buffer.size += wanted;
    } else {
        if (bytes.size < wanted)
            scan->size = scan->fed + bytes.size;
        wanted = MIN(wanted, bytes.size);
        buffer_append(&scan->buffer, bytes.data, wanted);
    }
    scan->fed += wanted;
    if (scan->fed >= scan->retry_until)
        scan->read_size = scan->chunk_size;
}

static struct bytes unscanned(const struct store_scan *scan)
{
    uint64_t begin = scan->fed - scan->buffer.size;

    assert(scan->at >= begin);
    assert(scan->at <= scan->fed);
    if (scan->at == scan->fed)
        return bytes_of(NULL, 0);
    return bytes_of(scan->buffer.data + (scan->at - begin), scan->fed - scan->at);
}

struct bytes store_scan_bytes(const struct store_scan *scan, const struct scan_item *item)
{
    uint64_t begin = scan->fed - scan->buffer.size;

    assert(item->kind == SCAN_RECORD);
    return bytes_of(scan->buffer.data + (item->offset - begin),
                    MIN(item->size, scan->fed - item->offset));
}

static struct log_location scan_location(const struct store_scan *scan)
{
    return (struct log_location){
        .store_id = scan->store_id, .segment = scan->segment, .offset = scan->at};
}

static bool at_end(const struct store_scan *scan)
{
    return scan->fed == scan->size;
}

static void report_damage(struct scan_item *item, uint64_t from, uint64_t to)
{
    item->kind = SCAN_DAMAGE;
    item->offset = from;
    item->size = to - from;
}

/* Decodes the chunk header at the scan's position, and fills `item`. If the header is invalid, it
 * begins a search for the next one and returns false. */
static bool next_chunk(struct store_scan *scan, struct scan_item *item)
{
    struct bytes bytes = unscanned(scan);

    assert(!scan->in_chunk);
    if (bytes.size < LOG_CHUNK_SIZE && !at_end(scan)) {
        item->kind = SCAN_MORE;
        return true;
    }
    if (log_decode_chunk(scan_location(scan), bytes, &item->chunk) != 0) {
        scan->hunting = true;
        scan->hunt_from = scan->at;
        scan->nonzero_end = scan->at;
        return false;
    }
    item->kind = SCAN_CHUNK;
    item->offset = scan->at;
    item->size = LOG_CHUNK_SIZE + (uint64_t)item->chunk.payload_size;
    scan->chunk_end = scan->at + item->size;
    scan->at += LOG_CHUNK_SIZE;
    scan->in_chunk = true;
    return true;
}

static void note_nonzero(struct store_scan *scan, struct bytes bytes)
{
    for (size_t i = bytes.size; i > 0; i--) {
        if (bytes.data[i - 1] != 0) {
            scan->nonzero_end = scan->at + i;
            return;
        }
    }
}

static bool is_zero(const uint8_t data[static LOG_ALIGN])
{
    uint64_t word;

    static_assert(sizeof(word) == LOG_ALIGN, "what the scan steps by");
    memcpy(&word, data, sizeof(word));
    return word == 0;
}

/* Searches for the next valid chunk after invalid bytes. Zeroes up to the end of the file are
 * unused space and no damage, and they are most of what is searched. The leftovers of an earlier
 * segment in a reused file are no damage either. */
static void hunt_chunk(struct store_scan *scan, struct scan_item *item)
{
    struct bytes bytes = unscanned(scan);

    assert(scan->hunting);
    for (; bytes.size >= LOG_CHUNK_SIZE; bytes.data += LOG_ALIGN, bytes.size -= LOG_ALIGN) {
        struct log_chunk chunk;

        if (is_zero(bytes.data)) {
            scan->at += LOG_ALIGN;
            continue;
        }
        if (log_decode_chunk(scan_location(scan), bytes, &chunk) == 0) {
            scan->hunting = false;
            report_damage(item, scan->hunt_from, scan->at);
            return;
        }
        scan->stale = scan->stale || log_chunk_is_stale(scan_location(scan), bytes);
        note_nonzero(scan, bytes_of(bytes.data, LOG_ALIGN));
        scan->at += LOG_ALIGN;
    }
    if (!at_end(scan)) {
        item->kind = SCAN_MORE;
        return;
    }
    note_nonzero(scan, bytes);
    scan->at = scan->size;
    if (scan->nonzero_end > scan->hunt_from && !scan->stale) {
        report_damage(item, scan->hunt_from, scan->nonzero_end);
        scan->nonzero_end = scan->hunt_from;
        return;
    }
    item->kind = SCAN_END;
    item->offset = scan->hunt_from;
}

/* Looks for the next record of this chunk behind a header that is destroyed. */
static void hunt_record(struct store_scan *scan, struct scan_item *item)
{
    const uint64_t end = MIN(scan->chunk_end, scan->size);

    assert(scan->in_chunk && scan->hunting);
    for (; scan->at < end; scan->at = MIN(scan->at + LOG_ALIGN, scan->fed)) {
        const struct bytes bytes = unscanned(scan);
        struct log_record record;

        if (bytes.size < LOG_HEADER_SIZE_MAX && !at_end(scan)) {
            item->kind = SCAN_MORE;
            return;
        }
        if (log_read_header(scan_location(scan), bytes, &record) == 0 &&
            record.size <= scan->chunk_end - scan->at)
            break;
    }
    report_damage(item, scan->hunt_from, scan->at);
    scan->hunting = false;
}

/* Reports the record at the scan's position, whose header has been decoded, and moves past it. */
static void yield_record(struct store_scan *scan, struct bytes bytes, struct scan_item *item)
{
    struct log_record *record = &item->record;

    assert(bytes.size >= record->header_size);
    item->kind = SCAN_RECORD;
    item->offset = scan->at;
    item->size = record->size;
    item->object_damaged = scan->corrected == scan->at + 1 || bytes.size < record->size ||
                           log_decode_object(bytes, record) != 0;
    scan->at = MIN(scan->at + record->size, scan->size);
}

enum correction { CORRECTED, CORRECTION_NEEDS_MORE, CORRECTION_FAILED };

/* Tries to correct a header that cannot be decoded, because the name of its key would otherwise be
 * lost. */
static enum correction correct_header(struct store_scan *scan)
{
    const struct bytes bytes = unscanned(scan);

    if (bytes.size < LOG_HEADER_SIZE_MAX && !at_end(scan))
        return CORRECTION_NEEDS_MORE;
    if (scan->corrected == scan->at + 1 || bytes.size == 0 ||
        !log_correct_header(scan_location(scan),
                            scan->buffer.data + (scan->buffer.size - bytes.size), bytes.size))
        return CORRECTION_FAILED;
    scan->corrected = scan->at + 1;
    return CORRECTED;
}

/* Reports the record at the scan's position, or SCAN_MORE if it is not read completely. Returns
 * false if its header is invalid. */
static bool try_record(struct store_scan *scan, struct scan_item *item)
{
    struct bytes bytes = unscanned(scan);
    struct log_record *record = &item->record;

    assert(scan->at < scan->chunk_end);
    item->kind = SCAN_MORE;
    if (bytes.size < LOG_RECORD_SIZE && !at_end(scan))
        return true;
    if (bytes.size < LOG_RECORD_SIZE || log_measure_record(bytes, record) != 0 ||
        record->size > scan->chunk_end - scan->at)
        return false;
    if (bytes.size < record->size && !at_end(scan))
        return true;
    if (bytes.size < record->header_size ||
        log_decode_header(scan_location(scan), bytes, record) != 0)
        return false;
    yield_record(scan, bytes, item);
    return true;
}

static void next_record(struct store_scan *scan, struct scan_item *item)
{
    enum correction correction = CORRECTED;

    while (!scan->hunting && correction == CORRECTED && !try_record(scan, item))
        correction = correct_header(scan);
    if (correction == CORRECTION_FAILED) {
        scan->hunting = true;
        scan->hunt_from = scan->at;
    }
    if (scan->hunting)
        hunt_record(scan, item);
}

void store_scan_next(struct store_scan *scan, struct scan_item *ret_item)
{
    *ret_item = (struct scan_item){0};
    if (scan->in_chunk && !scan->hunting &&
        (scan->at >= scan->chunk_end || (at_end(scan) && scan->at == scan->size)))
        scan->in_chunk = false;
    if (scan->in_chunk) {
        next_record(scan, ret_item);
        return;
    }
    if (!scan->hunting && next_chunk(scan, ret_item))
        return;
    hunt_chunk(scan, ret_item);
}

/* Takes one step of store_scan_salvage. Returns true if `item` is ready, and false if it has only
 * skipped bytes that are no record, or has corrected a header. */
static bool salvage_here(struct store_scan *scan, struct scan_item *item)
{
    const struct bytes bytes = unscanned(scan);
    struct log_record *record = &item->record;

    if (bytes.size < LOG_RECORD_SIZE) {
        item->kind = at_end(scan) ? SCAN_END : SCAN_MORE;
        return true;
    }
    if (log_decode_chunk(scan_location(scan), bytes, &item->chunk) == 0) {
        scan->at += LOG_CHUNK_SIZE;
        return false;
    }
    if (log_measure_record(bytes, record) == 0) {
        if (bytes.size < record->header_size && !at_end(scan))
            return true;
        if (bytes.size >= record->header_size &&
            log_decode_header(scan_location(scan), bytes, record) == 0) {
            if (bytes.size >= record->size || at_end(scan))
                yield_record(scan, bytes, item);
            return true;
        }
    }
    if (scan->at != scan->skipped_to) { /* a record should begin here */
        const enum correction correction = correct_header(scan);

        if (correction != CORRECTION_FAILED)
            return correction == CORRECTION_NEEDS_MORE;
    }
    scan->skipped_to = scan->at + LOG_ALIGN;
    if (!scan->hunting)
        scan->hunt_from = scan->at;
    scan->hunting = true;
    scan->at += LOG_ALIGN;
    return false;
}

void store_scan_salvage(struct store_scan *scan, struct scan_item *ret_item)
{
    *ret_item = (struct scan_item){.kind = SCAN_MORE};
    do
        ret_item->offset = scan->at;
    while (!salvage_here(scan, ret_item));
    ret_item->whole_to = scan->hunting ? scan->hunt_from : ret_item->offset;
}

bool store_scan_peek(const struct store_scan *scan, struct log_record *ret_record,
                     uint64_t *ret_offset)
{
    *ret_offset = scan->at;
    return log_read_header(scan_location(scan), unscanned(scan), ret_record) == 0;
}

void store_scan_skip_record(struct store_scan *scan, const struct log_record *record)
{
    assert(scan->at + record->size > scan->fed);
    buffer_clear(&scan->buffer);
    scan->at = scan->fed = MIN(scan->at + record->size, scan->size);
}

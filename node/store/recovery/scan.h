/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses one segment in order, and reports the chunks, records and damage in it. Recovery,
 * compaction and `shoald --check` use it. The caller does the reads. The scan keeps only the bytes
 * that it was fed last, and at most one unfinished record. */
#pragma once

#include "node/store/log/log.h"

enum {
    SCAN_READ_SIZE = 1 << 20, /* the size of a read if no clients are waiting */
    SCAN_TURN_SIZE = 1 << 17, /* what a turn can check and copy while it serves clients */
    SCAN_RETRY_SIZE = 4096,   /* the size of a read after a larger one has failed */
};

enum scan_kind {
    SCAN_MORE = 1, /* the caller must read the bytes that store_scan_want names */
    SCAN_CHUNK,    /* a valid header of a chunk */
    SCAN_RECORD,   /* a record with a valid header */
    SCAN_DAMAGE,   /* invalid bytes: [offset, offset + size) */
    SCAN_END,      /* The segment has ended, and `offset` is the end of its last chunk. */
};

struct scan_item {
    enum scan_kind kind;
    uint64_t offset, size;
    struct log_chunk chunk;
    /* Its views are valid until the scan reports something other than a record. */
    struct log_record record;
    /* With SCAN_RECORD: the header tells the key, but the record is damaged. */
    bool object_damaged;
    /* store_scan_salvage sets this to the place where it first skipped invalid bytes, or to
     * `offset` if it has skipped none. */
    uint64_t whole_to;
};

struct store_scan { /* private */
    uint64_t store_id, segment;
    uint64_t size; /* of the file */
    uint64_t at;   /* the bytes before it have been reported */
    uint64_t fed;  /* the bytes before it have been read */
    uint64_t chunk_size, read_size;
    uint64_t retry_until; /* after a read error, reads are small up to this offset */
    /* `hunting` means that the scan is searching for the next valid header behind damage. */
    bool in_chunk, hunting;
    /* The file was reused, so the bytes behind the last chunk may be those of an earlier
     * segment. */
    bool stale;
    uint64_t chunk_end;
    uint64_t corrected;  /* 1 + the offset of the last header that was corrected in `buffer` */
    uint64_t skipped_to; /* the end of the last invalid bytes that store_scan_salvage skipped */
    uint64_t hunt_from;
    uint64_t nonzero_end; /* the end of the last non-zero byte that this search has passed */
    struct buffer buffer; /* ends with the file's bytes from `at` to `fed` */
};

/* Starts a scan that reads `chunk_size` bytes at a time. `scan` must be all zeroes, or an earlier
 * scan, whose buffer is then reused. */
void store_scan_start(struct store_scan *scan, uint64_t store_id, uint64_t segment, uint64_t size,
                      uint64_t chunk_size);
/* Makes the scan begin at `offset`, where a chunk begins. Call it right after store_scan_start. */
void store_scan_skip(struct store_scan *scan, uint64_t offset);
void store_scan_fini(struct store_scan *scan);

void store_scan_next(struct store_scan *scan, struct scan_item *ret_item);

/* An alternative to store_scan_next for callers that know from the index which records are live. It
 * reports only SCAN_RECORD, SCAN_MORE and SCAN_END, and finds every valid record header, even in a
 * damaged chunk. */
void store_scan_salvage(struct store_scan *scan, struct scan_item *ret_item);

/* Call this after store_scan_salvage has reported SCAN_MORE. It decodes the header of the record
 * that is only partly read, and gives its offset. Returns false if no valid header is there. */
bool store_scan_peek(const struct store_scan *scan, struct log_record *ret_record,
                     uint64_t *ret_offset);
/* Skips the record that store_scan_peek has shown, so that the rest of it is never read. */
void store_scan_skip_record(struct store_scan *scan, const struct log_record *record);

/* Returns the bytes of a SCAN_RECORD item, as far as the file has them. They are valid as long as
 * the views in `item->record`. */
struct bytes store_scan_bytes(const struct store_scan *scan, const struct scan_item *item);

/* After SCAN_MORE, store_scan_want says which bytes to read, and store_scan_feed takes the result.
 * Fewer bytes than wanted mean that the file ends there. After an `error`, the scan asks again in
 * small reads. If such a read fails too, its bytes count as damage. */
void store_scan_want(const struct store_scan *scan, uint64_t *ret_offset, uint64_t *ret_size);
void store_scan_feed(struct store_scan *scan, struct bytes bytes, int error);

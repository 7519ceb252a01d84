/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads one segment from its beginning and says what lies in it: chunks, records, damage. For
 * recovery, compaction and `shoald --check`. Holds what it was fed last and at most one record. */
#pragma once

#include "node/store/log/log.h"

enum {
    SCAN_READ_SIZE = 1 << 20, /* for a scan that no clients wait for */
    SCAN_TURN_SIZE = 1 << 17, /* what a turn can check and copy while it serves clients */
    SCAN_RETRY_SIZE = 4096,   /* after a larger read has failed */
};

enum scan_kind {
    SCAN_MORE = 1, /* nothing yet: read what store_scan_want says */
    SCAN_CHUNK,    /* a valid header of a chunk */
    SCAN_RECORD,   /* a record with a valid header */
    SCAN_DAMAGE,   /* invalid bytes: [offset, offset + size) */
    SCAN_END,      /* `offset`: behind the last chunk; after it lies nothing of this segment */
};

struct scan_item {
    enum scan_kind kind;
    uint64_t offset, size;
    struct log_chunk chunk;
    /* Its views are valid until the scan reports something other than a record. */
    struct log_record record;
    bool object_damaged; /* RECORD: the key is known, but the record is not as written */
    uint64_t whole_to;   /* store_scan_salvage: where it first skipped bytes, else `offset` */
};

struct store_scan { /* private */
    uint64_t store_id, segment;
    uint64_t size; /* of the file */
    uint64_t at;   /* the bytes before it have been reported */
    uint64_t fed;  /* the bytes before it have been read */
    uint64_t chunk_size, read_size;
    uint64_t retry_until; /* small reads up to there */
    bool in_chunk, hunting;
    /* The file was reused, so the bytes behind the last chunk may be those of an earlier
     * segment. */
    bool stale;
    uint64_t chunk_end;
    uint64_t corrected;  /* 1 + the offset of the last header that was corrected in `buffer` */
    uint64_t skipped_to; /* store_scan_salvage: the end of the last bytes that were no record */
    uint64_t hunt_from;
    uint64_t nonzero_end; /* behind the last byte of the hunt that is not zero */
    struct buffer buffer; /* [at, fed) */
};

/* All zeroes is a scan that was never started; starting again keeps the memory. Reads are of
 * `chunk_size`. */
void store_scan_start(struct store_scan *scan, uint64_t store_id, uint64_t segment, uint64_t size,
                      uint64_t chunk_size);
/* Right after the start: begins at this offset instead, where a chunk begins. */
void store_scan_skip(struct store_scan *scan, uint64_t offset);
void store_scan_fini(struct store_scan *scan);

void store_scan_next(struct store_scan *scan, struct scan_item *ret_item);

/* In place of store_scan_next, for a caller whose index tells which records count. Gives only
 * RECORD, MORE and END. It finds every valid header, also in a damaged chunk. */
void store_scan_salvage(struct store_scan *scan, struct scan_item *ret_item);

/* After SCAN_MORE of store_scan_salvage: the header of the record that is not complete yet, and
 * where that record lies. False: no valid header is there. */
bool store_scan_peek(const struct store_scan *scan, struct log_record *ret_record,
                     uint64_t *ret_offset);
/* Goes on behind that record, whose rest is never read. */
void store_scan_drop(struct store_scan *scan, const struct log_record *record);

/* After SCAN_RECORD: the record's bytes, as far as the file has them; they live as its views. */
struct bytes store_scan_bytes(const struct store_scan *scan, const struct scan_item *item);

/* After SCAN_MORE: what to read. Then store_scan_feed with what came. Fewer bytes than wanted are
 * the end of the file; with `error`, the bytes cannot be had: they count as damage once a small
 * read failed too. */
void store_scan_want(const struct store_scan *scan, uint64_t *ret_offset, uint64_t *ret_size);
void store_scan_feed(struct store_scan *scan, struct bytes bytes, int error);

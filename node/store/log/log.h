/* SPDX-License-Identifier: Apache-2.0
 *
 * The bytes of the log (node/store/FORMAT.md): chunks and their records, encoded and decoded.
 *
 * The checksum of each header is seeded with its location, so bytes from another store, segment or
 * offset never pass as valid. An object has a separate checksum. If only a value is damaged, the
 * store therefore still knows which key it has lost. */
#pragma once

#include "node/store/store.h"

enum {
    LOG_ALIGN = 8,        /* chunks and records begin at multiples of it */
    LOG_CHUNK_SIZE = 48,  /* the size of a chunk's header */
    LOG_RECORD_SIZE = 48, /* the fixed part of a record's header */
    LOG_HEADER_SIZE_MAX = LOG_RECORD_SIZE + 8 * STORE_TARGETS_MAX + REGISTER_NAME_SIZE_MAX,
    LOG_OBJECT_SIZE_MAX = 64 << 20,
    LOG_LISTED_SIZE = 16, /* the size of one segment in a LOG_SEGMENTS record */
    LOG_PURGED_SIZE = 12, /* the size of one key in a LOG_PURGE record */
};

/* These numbers are stored on disk, so add new kinds only at the end. */
enum log_kind {
    LOG_PUT = 1,
    LOG_ERASE,      /* a removal: hides the older records of its key */
    LOG_UNREADABLE, /* there was a record of this key that could not be read */
    /* Begins each segment, and lists the older segments in use with their valid bytes. */
    LOG_SEGMENTS,
    LOG_VOID, /* lists segments (u64 ids) that compaction has given up */
    /* The next three kinds occur only in checkpoints. */
    LOG_ROOT,  /* begins the file, and is written last to show that it is complete */
    LOG_SLICE, /* entries of the index */
    LOG_CLOSE, /* ends the file, with the store's state other than the index */
    LOG_PURGE, /* a removal of several keys, each named by position (u64) and fingerprint (u32) */
    LOG_NAMES, /* keys of a sorted index, only in checkpoints */
    /* Decoding turns this one into LOG_PUT with `compressed`, and encoding turns it back. */
    LOG_COMPRESSED_PUT,
    LOG_DICTIONARY, /* the only record in a dictionary's file */
};

static inline bool log_is_removal(enum log_kind kind)
{
    return kind == LOG_ERASE || kind == LOG_PURGE;
}

enum log_outcome { LOG_E_DAMAGED = 1 };

struct log_location {
    uint64_t store_id;
    uint64_t segment;
    uint64_t offset;
};

struct log_chunk {
    uint64_t number;
    /* The log was synced up to this place when the chunk was written. */
    uint64_t synced_segment, synced_offset;
    uint32_t payload_size;
    uint32_t record_count;
};

struct log_record {
    enum log_kind kind;
    uint64_t sequence;          /* orders the records of one key; compaction preserves it */
    struct store_record record; /* LOG_SEGMENTS and LOG_VOID use only its object. */
    uint32_t object_crc;        /* the object's checksum as the header states it */
    /* The record is a copy of a verified one, so `object_crc` is written as it is, without
     * computing it again. */
    bool keeps_crc;
    bool compressed; /* a LOG_PUT whose object is compressed on disk (store_decompress) */
    /* Decoding sets the three sizes. The object begins behind `header_size` bytes. */
    uint32_t header_size;
    uint32_t object_size;
    uint32_t size; /* the whole record, with padding */
};

size_t log_record_size(const struct store_record *record);

/* Encode a chunk header or a record that will lie at `location`. The object's checksum is computed
 * here, unless the record has `keeps_crc`. */
void log_encode_chunk(uint8_t ret_bytes[static LOG_CHUNK_SIZE], struct log_location location,
                      const struct log_chunk *chunk);
void log_append_record(struct buffer *buffer, struct log_location location,
                       const struct log_record *record);

/* Recomputes the header's checksum of an encoded record that has moved, so that it is valid at
 * `location`. `bytes` must begin with the record's whole header. */
void log_move_record(uint8_t *bytes, struct log_location location);

MUST_CHECK int log_decode_chunk(struct log_location location, struct bytes bytes,
                                struct log_chunk *ret_chunk);

/* Returns the `synced_segment` from a chunk header of this segment, or 0 if the bytes are no such
 * header. It does not verify the checksum, and so serves callers that lack the store's id. */
uint64_t log_chunk_synced_segment(uint64_t segment, const uint8_t header[static LOG_CHUNK_SIZE]);

/* Whether this is a chunk of an earlier segment, whose file was used again. */
bool log_chunk_is_stale(struct log_location location, struct bytes bytes);

/* Reads header_size, object_size and size from a record's fixed header. It checks their limits, but
 * not the checksum. `bytes` holds LOG_RECORD_SIZE bytes or more. */
MUST_CHECK int log_measure_record(struct bytes bytes, struct log_record *ret_record);

/* Decodes and verifies the header of a record after log_measure_record. `bytes` must hold at least
 * `header_size` bytes. The record's object is left empty. */
MUST_CHECK int log_decode_header(struct log_location location, struct bytes bytes,
                                 struct log_record *record);

/* Does log_measure_record and log_decode_header together. `bytes` may have any size. */
MUST_CHECK int log_read_header(struct log_location location, struct bytes bytes,
                               struct log_record *ret_record);

/* Corrects one wrong byte in the damaged header of a key's record, so that the key is known. The
 * record must still count as damaged. If one byte is not enough, it changes nothing and returns
 * false. */
MUST_CHECK bool log_correct_header(struct log_location location, uint8_t *bytes, size_t size);

/* Sets and verifies the object of a decoded record; `bytes` holds its `size` bytes. */
MUST_CHECK int log_decode_object(struct bytes bytes, struct log_record *record);

/* Decodes and verifies a record's header and object. `bytes` must be exactly one whole record. */
MUST_CHECK int log_decode_record(struct log_location location, struct bytes bytes,
                                 struct log_record *ret_record);

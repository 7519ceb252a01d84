/* SPDX-License-Identifier: Apache-2.0
 *
 * The bytes of the log (node/store/FORMAT.md): chunks and their records, encoded and decoded.
 *
 * Every header's checksum is seeded with its location, so that bytes of another store,
 * segment or offset are damage wherever they turn up. An object has a checksum of its own: damage
 * to a value leaves the key, and with it what is lost, known. */
#pragma once

#include "node/store/store.h"

enum {
    LOG_ALIGN = 8,        /* chunks and records begin at multiples of it */
    LOG_CHUNK_SIZE = 48,  /* a chunk's header */
    LOG_RECORD_SIZE = 48, /* the fixed part of a record's header */
    LOG_HEADER_SIZE_MAX = LOG_RECORD_SIZE + 8 * STORE_TARGETS_MAX + REGISTER_NAME_SIZE_MAX,
    LOG_OBJECT_SIZE_MAX = 64 << 20,
    LOG_LISTED_SIZE = 16, /* one segment in a LOG_SEGMENTS record */
    LOG_PURGED_SIZE = 12, /* one key in a LOG_PURGE record */
};

/* Append only: the numbers are on disk. */
enum log_kind {
    LOG_PUT = 1,
    LOG_ERASE,      /* a removal: hides the older records of its key */
    LOG_UNREADABLE, /* there was a record of this key that could not be read */
    LOG_SEGMENTS,   /* opens a segment: the older ones in use, and their valid bytes */
    LOG_VOID,       /* id u64: this segment holds nothing that counts any more */
    /* Of checkpoints, never in the log. */
    LOG_ROOT,  /* the first: the others are there */
    LOG_SLICE, /* entries of the index */
    LOG_CLOSE, /* the last: all else that the store knew */
    /* In the log again. */
    LOG_PURGE, /* (position u64, fingerprint u32) of each own key that it removes */
    LOG_NAMES, /* of checkpoints: keys of a sorted index */
    /* Decoding turns this one into LOG_PUT with `compressed`, and encoding turns it back. */
    LOG_COMPRESSED_PUT,
    LOG_DICTIONARY, /* of a dictionary's file */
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
    uint64_t synced_segment, synced_offset; /* all before this was synced when this was written */
    uint32_t payload_size;
    uint32_t record_count;
};

struct log_record {
    enum log_kind kind;
    uint64_t sequence;          /* orders the records of one key; compaction preserves it */
    struct store_record record; /* LOG_SEGMENTS, LOG_VOID: only the object */
    uint32_t object_crc;        /* decoded, not yet verified */
    bool keeps_crc;             /* a copy of a verified record: `object_crc` is appended as it is */
    bool compressed;      /* a LOG_PUT whose object is compressed on disk (store_decompress) */
    uint32_t header_size; /* decoded: the object begins there */
    uint32_t object_size; /* decoded */
    uint32_t size;        /* decoded: with padding */
};

size_t log_record_size(const struct store_record *record);

/* Encode a chunk header or a record that will lie at `location`. The object's checksum is computed
 * here, unless the record has `keeps_crc`. */
void log_encode_chunk(uint8_t ret_bytes[static LOG_CHUNK_SIZE], struct log_location location,
                      const struct log_chunk *chunk);
void log_append_record(struct buffer *buffer, struct log_location location,
                       const struct log_record *record);

/* Makes a record that lay elsewhere valid at `location`: `bytes` begins with its whole header. */
void log_move_record(uint8_t *bytes, struct log_location location);

MUST_CHECK int log_decode_chunk(struct log_location location, struct bytes bytes,
                                struct log_chunk *ret_chunk);

/* The `synced_segment` of a chunk header of this segment, for a caller that lacks the store's id
 * and so cannot verify the checksum. 0: the bytes are no such header. */
uint64_t log_chunk_synced_segment(uint64_t segment, const uint8_t header[static LOG_CHUNK_SIZE]);

/* Whether this is a chunk of an earlier segment, whose file was used again. */
bool log_chunk_is_stale(struct log_location location, struct bytes bytes);

/* Reads header_size, object_size and size from a record's fixed header. It checks their limits, but
 * not the checksum. `bytes` holds LOG_RECORD_SIZE bytes or more. */
MUST_CHECK int log_measure_record(struct bytes bytes, struct log_record *ret_record);

/* Decodes and verifies the header of a measured record; `bytes` holds header_size bytes or more.
 * The object's view is empty. */
MUST_CHECK int log_decode_header(struct log_location location, struct bytes bytes,
                                 struct log_record *record);

/* Both of the above, for bytes of any size. */
MUST_CHECK int log_read_header(struct log_location location, struct bytes bytes,
                               struct log_record *ret_record);

/* Corrects one wrong byte in the damaged header of a key's record, so that the key is known. The
 * record must still count as damaged. False: that is not enough, and nothing was changed. */
MUST_CHECK bool log_correct_header(struct log_location location, uint8_t *bytes, size_t size);

/* Sets and verifies the object of a decoded record; `bytes` holds its `size` bytes. */
MUST_CHECK int log_decode_object(struct bytes bytes, struct log_record *record);

/* All of the above: `bytes` must be one whole record. */
MUST_CHECK int log_decode_record(struct log_location location, struct bytes bytes,
                                 struct log_record *ret_record);

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/log/log.h"

#include "node/store/log/crc32c.h"

/* Offsets in a chunk's header; node/store/FORMAT.md has the table. */
enum {
    CHUNK_MAGIC = 0,
    CHUNK_CRC = 4,
    CHUNK_NUMBER = 8,
    CHUNK_SYNCED_SEGMENT = 16,
    CHUNK_SYNCED_OFFSET = 24,
    CHUNK_PAYLOAD_SIZE = 32,
    CHUNK_RECORD_COUNT = 36,
    CHUNK_GENERATION = 40,
    CHUNK_VERSION = 44,
    CHUNK_RESERVED = 46,
};

/* Offsets in a record's header. */
enum {
    RECORD_CRC = 0,
    RECORD_OBJECT_CRC = 4,
    RECORD_SEQUENCE = 8,
    RECORD_POSITION = 16,
    RECORD_MINT_RUN = 24,
    RECORD_MINT_E = 32,
    RECORD_OBJECT_SIZE = 36,
    RECORD_KEY_SIZE = 40,
    RECORD_PARTITION = 42,
    RECORD_KIND = 44,
    RECORD_SPACE = 45,
    RECORD_BUCKET_SIZE = 46,
    RECORD_TARGET_COUNT = 47,
};

constexpr uint32_t CRC_POLYNOMIAL = 0x82f63b78; /* of CRC32C, with the lowest bit first */

static const uint8_t magic[4] = {'S', 'h', 'L', '1'};

static void store_integer(uint8_t *bytes, uint64_t value, unsigned size)
{
    value = htole64(value);
    memcpy(bytes, &value, size);
}

static uint64_t load_integer(const uint8_t *bytes, unsigned size)
{
    uint64_t value = 0;

    memcpy(&value, bytes, size);
    return le64toh(value);
}

static uint32_t seed(struct log_location location)
{
    uint8_t bytes[24];

    store_integer(bytes, location.store_id, 8);
    store_integer(bytes + 8, location.segment, 8);
    store_integer(bytes + 16, location.offset, 8);
    return crc32c(0, bytes_of(bytes, sizeof(bytes)));
}

static size_t align(size_t size)
{
    return (size + LOG_ALIGN - 1) / LOG_ALIGN * LOG_ALIGN;
}

static size_t header_size_of(size_t targets, size_t bucket, size_t key)
{
    return LOG_RECORD_SIZE + 8 * targets + bucket + key;
}

static size_t key_size_max(size_t bucket_size)
{
    return bucket_size == REGISTER_BUCKET_SIZE ? (size_t)REGISTER_NAME_SIZE_MAX
                                               : (size_t)KEY_SIZE_MAX;
}

size_t log_record_size(const struct store_record *record)
{
    return align(
        header_size_of(record->target_count, record->key.bucket.size, record->key.key.size) +
        record->object.size);
}

void log_encode_chunk(uint8_t ret_bytes[static LOG_CHUNK_SIZE], struct log_location location,
                      const struct log_chunk *chunk)
{
    assert(location.offset % LOG_ALIGN == 0);
    assert(chunk->payload_size % LOG_ALIGN == 0);
    memset(ret_bytes, 0, LOG_CHUNK_SIZE);
    memcpy(ret_bytes + CHUNK_MAGIC, magic, sizeof(magic));
    store_integer(ret_bytes + CHUNK_NUMBER, chunk->number, 8);
    store_integer(ret_bytes + CHUNK_SYNCED_SEGMENT, chunk->synced_segment, 8);
    store_integer(ret_bytes + CHUNK_SYNCED_OFFSET, chunk->synced_offset, 8);
    store_integer(ret_bytes + CHUNK_PAYLOAD_SIZE, chunk->payload_size, 4);
    store_integer(ret_bytes + CHUNK_RECORD_COUNT, chunk->record_count, 4);
    store_integer(ret_bytes + CHUNK_GENERATION, (uint32_t)location.segment, 4);
    store_integer(ret_bytes + CHUNK_VERSION, STORE_FORMAT_VERSION, 2);
    store_integer(
        ret_bytes + CHUNK_CRC,
        crc32c(seed(location), bytes_of(ret_bytes + CHUNK_NUMBER, LOG_CHUNK_SIZE - CHUNK_NUMBER)),
        4);
}

int log_decode_chunk(struct log_location location, struct bytes bytes, struct log_chunk *ret_chunk)
{
    const uint8_t *data = bytes.data;
    uint32_t crc;

    if (bytes.size < LOG_CHUNK_SIZE || memcmp(data + CHUNK_MAGIC, magic, sizeof(magic)) != 0)
        return LOG_E_DAMAGED;
    crc = crc32c(seed(location), bytes_of(data + CHUNK_NUMBER, LOG_CHUNK_SIZE - CHUNK_NUMBER));
    if (crc != bytes_load32(data + CHUNK_CRC))
        return LOG_E_DAMAGED;
    *ret_chunk = (struct log_chunk){
        .number = load_integer(data + CHUNK_NUMBER, 8),
        .synced_segment = load_integer(data + CHUNK_SYNCED_SEGMENT, 8),
        .synced_offset = load_integer(data + CHUNK_SYNCED_OFFSET, 8),
        .payload_size = bytes_load32(data + CHUNK_PAYLOAD_SIZE),
        .record_count = bytes_load32(data + CHUNK_RECORD_COUNT),
    };
    if (bytes_load32(data + CHUNK_GENERATION) != (uint32_t)location.segment ||
        ret_chunk->payload_size % LOG_ALIGN != 0)
        return LOG_E_DAMAGED;
    return load_integer(data + CHUNK_VERSION, 2) == STORE_FORMAT_VERSION ? 0 : LOG_E_DAMAGED;
}

bool log_chunk_is_stale(struct log_location location, struct bytes bytes)
{
    struct log_chunk chunk;
    uint32_t generation;

    if (bytes.size < LOG_CHUNK_SIZE || memcmp(bytes.data + CHUNK_MAGIC, magic, sizeof(magic)) != 0)
        return false;
    generation = bytes_load32(bytes.data + CHUNK_GENERATION);
    if (generation == 0 || generation >= location.segment)
        return false;
    location.segment = generation;
    return log_decode_chunk(location, bytes, &chunk) == 0;
}

uint64_t log_chunk_synced_segment(uint64_t segment, const uint8_t header[static LOG_CHUNK_SIZE])
{
    const uint64_t synced = load_integer(header + CHUNK_SYNCED_SEGMENT, 8);

    if (memcmp(header + CHUNK_MAGIC, magic, sizeof(magic)) != 0 ||
        bytes_load32(header + CHUNK_GENERATION) != (uint32_t)segment || synced > segment)
        return 0;
    return synced;
}

static void checksum_header(uint8_t *bytes, struct log_location location, size_t header_size)
{
    struct bytes covered = bytes_of(bytes + RECORD_OBJECT_CRC, header_size - RECORD_OBJECT_CRC);

    assert(location.offset % LOG_ALIGN == 0);
    store_integer(bytes + RECORD_CRC, crc32c(seed(location), covered), 4);
}

static uint8_t *put_bytes(uint8_t *to, struct bytes from)
{
    if (from.size)
        memcpy(to, from.data, from.size);
    return to + from.size;
}

void log_append_record(struct buffer *buffer, struct log_location location,
                       const struct log_record *record)
{
    const struct store_record *stored = &record->record;
    const struct store_key *key = &stored->key;
    size_t size = log_record_size(stored);
    uint8_t *bytes, *at;

    assert(key->bucket.size <= BUCKET_SIZE_MAX);
    assert(key->key.size <= key_size_max(key->bucket.size));
    assert(key->partition <= UINT16_MAX);
    assert(!record->compressed || record->kind == LOG_PUT);
    assert(stored->target_count <= STORE_TARGETS_MAX);
    assert(stored->object.size <= LOG_OBJECT_SIZE_MAX);
    buffer_reserve(buffer, size);
    bytes = buffer->data + buffer->size;
    memset(bytes + size - LOG_ALIGN, 0, LOG_ALIGN); /* the padding */
    store_integer(bytes + RECORD_OBJECT_CRC,
                  record->keeps_crc ? record->object_crc : crc32c(0, stored->object), 4);
    store_integer(bytes + RECORD_SEQUENCE, record->sequence, 8);
    store_integer(bytes + RECORD_POSITION, key->position, 8);
    store_integer(bytes + RECORD_MINT_RUN, stored->mint.run, 8);
    store_integer(bytes + RECORD_MINT_E, stored->mint.e, 4);
    store_integer(bytes + RECORD_OBJECT_SIZE, stored->object.size, 4);
    store_integer(bytes + RECORD_KEY_SIZE, key->key.size, 2);
    store_integer(bytes + RECORD_PARTITION, key->partition, 2);
    bytes[RECORD_KIND] = (uint8_t)(record->compressed ? LOG_COMPRESSED_PUT : record->kind);
    bytes[RECORD_SPACE] = (uint8_t)key->space;
    bytes[RECORD_BUCKET_SIZE] = (uint8_t)key->bucket.size;
    bytes[RECORD_TARGET_COUNT] = (uint8_t)stored->target_count;
    at = bytes + LOG_RECORD_SIZE;
    for (unsigned i = 0; i < stored->target_count; i++, at += 8)
        store_integer(at, stored->targets[i], 8);
    at = put_bytes(put_bytes(at, key->bucket), key->key);
    checksum_header(bytes, location, (size_t)(at - bytes));
    (void)put_bytes(at, stored->object);
    buffer->size += size;
}

int log_measure_record(struct bytes bytes, struct log_record *ret_record)
{
    const uint8_t *data = bytes.data;
    size_t bucket_size, key_size, target_count, object_size;

    assert(bytes.size >= LOG_RECORD_SIZE);
    bucket_size = data[RECORD_BUCKET_SIZE];
    target_count = data[RECORD_TARGET_COUNT];
    key_size = load_integer(data + RECORD_KEY_SIZE, 2);
    object_size = bytes_load32(data + RECORD_OBJECT_SIZE);
    if (key_size > key_size_max(bucket_size) || target_count > STORE_TARGETS_MAX ||
        object_size > LOG_OBJECT_SIZE_MAX)
        return LOG_E_DAMAGED;
    *ret_record = (struct log_record){
        .header_size = (uint32_t)header_size_of(target_count, bucket_size, key_size),
        .object_size = (uint32_t)object_size,
    };
    ret_record->size = (uint32_t)align(ret_record->header_size + object_size);
    return 0;
}

void log_move_record(uint8_t *bytes, struct log_location location)
{
    struct log_record record;
    int r = log_measure_record(bytes_of(bytes, LOG_RECORD_SIZE), &record);

    assert(r == 0);
    checksum_header(bytes, location, record.header_size);
}

int log_decode_header(struct log_location location, struct bytes bytes, struct log_record *record)
{
    const uint8_t *data = bytes.data, *at = data + LOG_RECORD_SIZE;
    struct store_record *stored = &record->record;
    unsigned kind, space;
    size_t bucket_size, key_size;
    uint32_t crc;

    assert(bytes.size >= record->header_size);
    crc = crc32c(seed(location),
                 bytes_of(data + RECORD_OBJECT_CRC, record->header_size - RECORD_OBJECT_CRC));
    if (crc != bytes_load32(data + RECORD_CRC))
        return LOG_E_DAMAGED;
    kind = data[RECORD_KIND];
    space = data[RECORD_SPACE];
    if (kind < LOG_PUT || kind > LOG_DICTIONARY || space > STORE_HINT)
        return LOG_E_DAMAGED;
    record->compressed = kind == LOG_COMPRESSED_PUT;
    record->kind = record->compressed ? LOG_PUT : (enum log_kind)kind;
    record->sequence = load_integer(data + RECORD_SEQUENCE, 8);
    record->object_crc = bytes_load32(data + RECORD_OBJECT_CRC);
    stored->mint.run = load_integer(data + RECORD_MINT_RUN, 8);
    stored->mint.e = bytes_load32(data + RECORD_MINT_E);
    stored->target_count = data[RECORD_TARGET_COUNT];
    for (unsigned i = 0; i < stored->target_count; i++, at += 8)
        stored->targets[i] = load_integer(at, 8);
    bucket_size = data[RECORD_BUCKET_SIZE];
    key_size = load_integer(data + RECORD_KEY_SIZE, 2);
    stored->key = (struct store_key){
        .space = (enum store_space)space,
        .partition = (unsigned)load_integer(data + RECORD_PARTITION, 2),
        .position = load_integer(data + RECORD_POSITION, 8),
        .bucket = bytes_of(at, bucket_size),
        .key = bytes_of(at + bucket_size, key_size),
    };
    stored->object = bytes_of(NULL, 0);
    return 0;
}

int log_read_header(struct log_location location, struct bytes bytes, struct log_record *ret_record)
{
    if (bytes.size < LOG_RECORD_SIZE || log_measure_record(bytes, ret_record) != 0 ||
        ret_record->header_size > bytes.size)
        return LOG_E_DAMAGED;
    return log_decode_header(location, bytes, ret_record);
}

/* Flips these bits of one byte. If that makes a valid header of a key's record, it keeps the change
 * and returns true. */
static bool try_flip(struct log_location location, uint8_t *bytes, size_t size, size_t at,
                     uint8_t bits)
{
    struct log_record record;

    bytes[at] ^= bits;
    if (log_read_header(location, bytes_of(bytes, size), &record) == 0 &&
        (record.kind == LOG_PUT || record.kind == LOG_UNREADABLE))
        return true;
    bytes[at] ^= bits;
    return false;
}

/* Finds and corrects a single wrong byte. A CRC is linear, so the difference between the stored and
 * the computed checksum can be run backwards through the header. It shrinks to one byte at the
 * place where the header was changed. */
static bool correct_by_checksum(struct log_location location, uint8_t *bytes, size_t header_size)
{
    const struct bytes covered =
        bytes_of(bytes + RECORD_OBJECT_CRC, header_size - RECORD_OBJECT_CRC);
    uint32_t difference = crc32c(seed(location), covered) ^ bytes_load32(bytes + RECORD_CRC);

    for (unsigned i = 0; i < sizeof(difference); i++) {
        if (try_flip(location, bytes, header_size, RECORD_CRC + i, (uint8_t)(difference >> 8 * i)))
            return true;
    }
    for (size_t at = header_size; at-- > RECORD_OBJECT_CRC;) {
        for (unsigned bit = 0; bit < 8; bit++)
            difference = difference << 1 ^ (difference >> 31 ? CRC_POLYNOMIAL << 1 | 1 : 0);
        if (difference <= UINT8_MAX)
            return try_flip(location, bytes, header_size, at, (uint8_t)difference);
    }
    return false;
}

bool log_correct_header(struct log_location location, uint8_t *bytes, size_t size)
{
    /* If one of these bytes is wrong, the header's size is unknown, so each of their values is
     * tried. */
    static const uint8_t sizes[] = {RECORD_KEY_SIZE, RECORD_KEY_SIZE + 1, RECORD_BUCKET_SIZE,
                                    RECORD_TARGET_COUNT, RECORD_OBJECT_SIZE + 3};
    struct log_record record;

    if (size < LOG_RECORD_SIZE)
        return false;
    if (log_measure_record(bytes_of(bytes, size), &record) == 0 && record.header_size <= size &&
        correct_by_checksum(location, bytes, record.header_size))
        return true;
    for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
        for (unsigned bits = 1; bits <= UINT8_MAX; bits++)
            if (try_flip(location, bytes, size, sizes[i], (uint8_t)bits))
                return true;
    }
    return false;
}

int log_decode_object(struct bytes bytes, struct log_record *record)
{
    struct bytes object = bytes_of(bytes.data + record->header_size, record->object_size);

    assert(bytes.size >= record->header_size + (size_t)record->object_size);
    record->record.object = object;
    return crc32c(0, object) == record->object_crc ? 0 : LOG_E_DAMAGED;
}

int log_decode_record(struct log_location location, struct bytes bytes,
                      struct log_record *ret_record)
{
    int r;

    if (bytes.size < LOG_RECORD_SIZE)
        return LOG_E_DAMAGED;
    r = log_measure_record(bytes, ret_record);
    if (r != 0)
        return r;
    if (ret_record->size != bytes.size)
        return LOG_E_DAMAGED;
    r = log_decode_header(location, bytes, ret_record);
    if (r != 0)
        return r;
    return log_decode_object(bytes, ret_record);
}

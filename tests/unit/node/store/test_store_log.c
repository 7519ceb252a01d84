/* SPDX-License-Identifier: Apache-2.0
 *
 * The bytes of node/store/FORMAT.md, and the scan that reads them in pieces of any size. */
#include "node/store/log/log.h"
#include "node/store/recovery/scan.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static const struct log_location location = {.store_id = 7, .segment = 3, .offset = 96};

static struct log_record sample(void)
{
    return (struct log_record){
        .kind = LOG_PUT,
        .sequence = 0x1122334455,
        .record = {.key = {.space = STORE_HINT,
                           .partition = 0x0a0b,
                           .position = UINT64_C(0x8877665544332211),
                           .bucket = bytes_of_string("bucket"),
                           .key = bytes_of_string("key")},
                   .mint = {.run = 0x1010101010101010, .e = 0x20202020},
                   .target_count = 2,
                   .targets = {0x3030303030303030, 0x4040404040404040},
                   .object = bytes_of_string("object")},
    };
}

static void test_a_record_has_the_documented_bytes(void **)
{
    static const uint8_t expected[] = {
        0x55, 0x44, 0x33, 0x22, 0x11, 0,    0,    0,    /* sequence */
        0x11, 0x22, 0x33, 0x44, 0x55, 0x66, 0x77, 0x88, /* position */
        0x10, 0x10, 0x10, 0x10, 0x10, 0x10, 0x10, 0x10, /* run */
        0x20, 0x20, 0x20, 0x20, 6,    0,    0,    0,    /* e, object size */
        3,    0,    0x0b, 0x0a, 1,    1,    6,    2,    /* key size, partition, kind, ... */
        0x30, 0x30, 0x30, 0x30, 0x30, 0x30, 0x30, 0x30, /* targets */
        0x40, 0x40, 0x40, 0x40, 0x40, 0x40, 0x40, 0x40, /* */
        'b',  'u',  'c',  'k',  'e',  't',  'k',  'e',  /* bucket and key */
        'y',  'o',  'b',  'j',  'e',  'c',  't',  0,    /* object */
    };
    struct buffer buffer = {0};
    struct log_record record = sample();

    log_append_record(&buffer, location, &record);
    assert_int_equal(buffer.size, 8 + sizeof(expected));
    assert_int_equal(buffer.size, log_record_size(&record.record));
    assert_memory_equal(buffer.data + 8, expected, sizeof(expected));
    buffer_fini(&buffer);
}

static void test_a_record_comes_back_whole(void **)
{
    struct buffer buffer = {0};
    struct log_record record = sample(), decoded;

    log_append_record(&buffer, location, &record);
    assert_int_equal(log_decode_record(location, buffer_bytes(&buffer), &decoded), 0);
    assert_int_equal(decoded.kind, record.kind);
    assert_int_equal(decoded.sequence, record.sequence);
    assert_int_equal(decoded.record.key.space, STORE_HINT);
    assert_int_equal(decoded.record.key.partition, 0x0a0b);
    assert_true(decoded.record.key.position == record.record.key.position);
    assert_true(bytes_equal(decoded.record.key.bucket, record.record.key.bucket));
    assert_true(bytes_equal(decoded.record.key.key, record.record.key.key));
    assert_true(bytes_equal(decoded.record.object, record.record.object));
    assert_true(decoded.record.mint.run == record.record.mint.run);
    assert_int_equal(decoded.record.mint.e, record.record.mint.e);
    assert_int_equal(decoded.record.target_count, 2);
    assert_true(decoded.record.targets[1] == record.record.targets[1]);
    buffer_fini(&buffer);
}

static void test_no_flipped_bit_passes_but_in_the_padding(void **)
{
    struct buffer buffer = {0};
    struct log_record record = sample(), decoded;
    unsigned passed = 0;

    log_append_record(&buffer, location, &record);
    for (size_t bit = 0; bit < buffer.size * 8; bit++) {
        buffer.data[bit / 8] ^= (uint8_t)(1 << (bit % 8));
        passed += log_decode_record(location, buffer_bytes(&buffer), &decoded) == 0;
        buffer.data[bit / 8] ^= (uint8_t)(1 << (bit % 8));
    }
    assert_int_equal(passed, 8); /* one byte of padding */
    buffer_fini(&buffer);
}

static void test_a_record_is_valid_in_one_place_only(void **)
{
    struct buffer buffer = {0};
    struct log_record record = sample(), decoded;
    struct log_location elsewhere = location;

    log_append_record(&buffer, location, &record);
    elsewhere.offset += 8;
    assert_int_equal(log_decode_record(elsewhere, buffer_bytes(&buffer), &decoded), LOG_E_DAMAGED);
    elsewhere = location;
    elsewhere.segment++;
    assert_int_equal(log_decode_record(elsewhere, buffer_bytes(&buffer), &decoded), LOG_E_DAMAGED);
    elsewhere = location;
    elsewhere.store_id++;
    assert_int_equal(log_decode_record(elsewhere, buffer_bytes(&buffer), &decoded), LOG_E_DAMAGED);
    log_move_record(buffer.data, elsewhere);
    assert_int_equal(log_decode_record(elsewhere, buffer_bytes(&buffer), &decoded), 0);
    buffer_fini(&buffer);
}

static void test_a_chunk_has_the_documented_bytes_and_no_flipped_bit_passes(void **)
{
    static const uint8_t expected[] = {
        9, 0, 0, 0, 0, 0, 0, 0, 2,  0, 0, 0, 0, 0, 0, 0, /* number, synced segment */
        8, 1, 0, 0, 0, 0, 0, 0, 16, 0, 0, 0, 3, 0, 0, 0, /* offset, payload, records */
        3, 0, 0, 0, 2, 0, 0, 0,                          /* segment, version */
    };
    struct log_chunk chunk = {.number = 9,
                              .synced_segment = 2,
                              .synced_offset = 264,
                              .payload_size = 16,
                              .record_count = 3};
    struct log_chunk decoded;
    uint8_t bytes[LOG_CHUNK_SIZE];

    log_encode_chunk(bytes, location, &chunk);
    assert_memory_equal(bytes, "ShL1", 4);
    assert_memory_equal(bytes + 8, expected, sizeof(expected));
    assert_int_equal(log_decode_chunk(location, bytes_of(bytes, sizeof(bytes)), &decoded), 0);
    assert_memory_equal(&decoded, &chunk, sizeof(chunk));
    for (size_t bit = 0; bit < sizeof(bytes) * 8; bit++) {
        bytes[bit / 8] ^= (uint8_t)(1 << (bit % 8));
        assert_int_equal(log_decode_chunk(location, bytes_of(bytes, sizeof(bytes)), &decoded),
                         LOG_E_DAMAGED);
        bytes[bit / 8] ^= (uint8_t)(1 << (bit % 8));
    }
    assert_int_equal(log_decode_chunk(location, bytes_of(bytes, LOG_CHUNK_SIZE - 1), &decoded),
                     LOG_E_DAMAGED);
}

/* Of a file that is used again: told from damage by its own number, which is in its checksum. */
static void test_a_chunk_of_an_earlier_segment_is_known(void **)
{
    struct log_chunk chunk = {.number = 9}, decoded;
    struct log_location later = location;
    uint8_t bytes[LOG_CHUNK_SIZE];

    log_encode_chunk(bytes, location, &chunk);
    assert_false(log_chunk_is_stale(location, bytes_of(bytes, sizeof(bytes))));
    later.segment++;
    assert_int_equal(log_decode_chunk(later, bytes_of(bytes, sizeof(bytes)), &decoded),
                     LOG_E_DAMAGED);
    assert_true(log_chunk_is_stale(later, bytes_of(bytes, sizeof(bytes))));
    assert_false(log_chunk_is_stale(later, bytes_of(bytes, sizeof(bytes) - 1)));
    for (size_t bit = 0; bit < sizeof(bytes) * 8; bit++) {
        bytes[bit / 8] ^= (uint8_t)(1 << (bit % 8));
        assert_false(log_chunk_is_stale(later, bytes_of(bytes, sizeof(bytes))));
        bytes[bit / 8] ^= (uint8_t)(1 << (bit % 8));
    }
    later.segment = location.segment - 1;
    assert_false(log_chunk_is_stale(later, bytes_of(bytes, sizeof(bytes))));
}

static void test_sizes_beyond_the_limits_are_damage(void **)
{
    uint8_t bytes[LOG_RECORD_SIZE] = {0};
    struct log_record record;

    assert_int_equal(log_measure_record(bytes_of(bytes, sizeof(bytes)), &record), 0);
    assert_int_equal(record.size, LOG_RECORD_SIZE);
    bytes[41] = 5; /* a key of 1280 bytes: only a register, which has no bucket, may have it */
    assert_int_equal(log_measure_record(bytes_of(bytes, sizeof(bytes)), &record), 0);
    bytes[46] = 1;
    assert_int_equal(log_measure_record(bytes_of(bytes, sizeof(bytes)), &record), LOG_E_DAMAGED);
    bytes[46] = 0;
    bytes[40] = 1;
    assert_int_equal(log_measure_record(bytes_of(bytes, sizeof(bytes)), &record), LOG_E_DAMAGED);
    bytes[41] = 0;
    bytes[39] = 5; /* an object of 80 MiB */
    assert_int_equal(log_measure_record(bytes_of(bytes, sizeof(bytes)), &record), LOG_E_DAMAGED);
    bytes[39] = 0;
    bytes[47] = 9; /* targets */
    assert_int_equal(log_measure_record(bytes_of(bytes, sizeof(bytes)), &record), LOG_E_DAMAGED);
}

/* Three chunks with two records each. */
static void write_log(struct buffer *log, uint64_t segment)
{
    for (unsigned b = 0; b < 3; b++) {
        struct log_location at = {.store_id = 7, .segment = segment};
        struct log_chunk chunk = {.number = b + 1, .record_count = 2};
        size_t begin = log->size;
        uint8_t header[LOG_CHUNK_SIZE] = {0};

        buffer_append(log, header, sizeof(header));
        for (unsigned r = 0; r < 2; r++) {
            struct log_record record = sample();

            record.sequence = b * 2 + r + 1;
            at.offset = log->size;
            log_append_record(log, at, &record);
        }
        at.offset = begin;
        chunk.payload_size = (uint32_t)(log->size - begin - LOG_CHUNK_SIZE);
        log_encode_chunk(log->data + begin, at, &chunk);
    }
}

/* What a scan that is fed `piece` bytes at a time says. */
static void tell(struct bytes log, size_t piece, struct buffer *told)
{
    struct store_scan scan = {0};
    struct scan_item item;
    unsigned reads = 0;

    store_scan_start(&scan, 7, 3, log.size, piece);
    do {
        store_scan_next(&scan, &item);
        if (item.kind == SCAN_MORE) {
            uint64_t offset, size;

            store_scan_want(&scan, &offset, &size);
            store_scan_feed(&scan, bytes_of(log.data + offset, MIN(size, log.size - offset)), 0);
            assert_true(++reads <= log.size / piece + 1);
            continue;
        }
        buffer_append_u8(told, (uint8_t)item.kind);
        buffer_append_u64(told, item.offset);
        buffer_append_u64(told, item.size);
        buffer_append_u8(told, item.object_damaged);
    } while (item.kind != SCAN_END);
    store_scan_fini(&scan);
}

static void test_a_scan_says_the_same_however_it_is_fed(void **)
{
    struct buffer log = {0}, whole = {0}, pieces = {0};

    write_log(&log, 3);
    buffer_reserve(&log, 100);
    memset(log.data + log.size, 0, 100);
    log.size += 100;
    for (unsigned damage = 0; damage < 200; damage++) {
        size_t at = damage * 37 % log.size;

        log.data[at] ^= 0x10;
        buffer_clear(&whole);
        tell(buffer_bytes(&log), log.size, &whole);
        for (size_t piece = 1; piece < 120; piece += 13) {
            buffer_clear(&pieces);
            tell(buffer_bytes(&log), piece, &pieces);
            assert_true(bytes_equal(buffer_bytes(&whole), buffer_bytes(&pieces)));
        }
        log.data[at] ^= 0x10;
    }
    buffer_fini(&log);
    buffer_fini(&whole);
    buffer_fini(&pieces);
}

/* Behind the last sound record of a log of which only `size` bytes are left. */
static uint64_t sound_end(struct bytes log, size_t size, unsigned *ret_records)
{
    struct store_scan scan = {0};
    struct scan_item item;
    uint64_t end = 0;

    *ret_records = 0;
    store_scan_start(&scan, 7, 3, log.size, SCAN_READ_SIZE);
    do {
        store_scan_next(&scan, &item);
        if (item.kind == SCAN_MORE) {
            store_scan_feed(&scan, bytes_of(log.data, size), 0);
        } else if (item.kind == SCAN_RECORD && !item.object_damaged) {
            end = item.offset + item.size;
            ++*ret_records;
        }
    } while (item.kind != SCAN_END);
    store_scan_fini(&scan);
    return end;
}

static void test_a_scan_finds_every_whole_record_of_a_cut_log(void **)
{
    struct buffer log = {0};
    size_t record, chunk;

    write_log(&log, 3);
    chunk = log.size / 3;
    record = (chunk - LOG_CHUNK_SIZE) / 2;
    for (size_t size = 0; size <= log.size; size++) {
        size_t rest = size % chunk > LOG_CHUNK_SIZE ? size % chunk - LOG_CHUNK_SIZE : 0;
        unsigned records;

        assert_true(sound_end(buffer_bytes(&log), size, &records) <= size);
        assert_int_equal(records, size / chunk * 2 + rest / record);
    }
    buffer_fini(&log);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_record_has_the_documented_bytes),
        cmocka_unit_test(test_a_record_comes_back_whole),
        cmocka_unit_test(test_no_flipped_bit_passes_but_in_the_padding),
        cmocka_unit_test(test_a_record_is_valid_in_one_place_only),
        cmocka_unit_test(test_a_chunk_has_the_documented_bytes_and_no_flipped_bit_passes),
        cmocka_unit_test(test_a_chunk_of_an_earlier_segment_is_known),
        cmocka_unit_test(test_sizes_beyond_the_limits_are_damage),
        cmocka_unit_test(test_a_scan_says_the_same_however_it_is_fed),
        cmocka_unit_test(test_a_scan_finds_every_whole_record_of_a_cut_log),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

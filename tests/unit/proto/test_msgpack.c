/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/prng.h"
#include "proto/model/context_token.h"
#include "proto/msgpack/read.h"
#include "proto/wire/message.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static const struct scan_limits small = {.depth_max = 3, .objects_max = 10, .size_max = 64};

#define BYTES(...) bytes_of((const uint8_t[]){__VA_ARGS__}, sizeof((const uint8_t[]){__VA_ARGS__}))

static void assert_whole(struct bytes bytes, const struct scan_limits *limits)
{
    size_t size = 0;

    assert_int_equal(message_size(bytes, limits, &size, NULL), 0);
    assert_int_equal(size, bytes.size);
}

static void assert_refused(struct bytes bytes, const struct scan_limits *limits, const char *why)
{
    size_t size = 0;
    const char *said = NULL;

    assert_int_equal(message_size(bytes, limits, &size, &said), SCAN_E_REFUSED);
    assert_string_equal(said, why);
    assert_int_equal(message_size(bytes, limits, &size, NULL), SCAN_E_REFUSED);
}

static void assert_needs(struct bytes bytes, const struct scan_limits *limits, size_t needed)
{
    size_t size = 0;

    assert_int_equal(message_size(bytes, limits, &size, NULL), SCAN_E_MORE);
    assert_int_equal(size, needed);
}

static void assert_packed(struct buffer *buffer, struct bytes expected)
{
    assert_int_equal(buffer->size, expected.size);
    assert_memory_equal(buffer->data, expected.data, expected.size);
    buffer_clear(buffer);
}

static void test_writers_take_the_shortest_form(void **)
{
    struct buffer buffer = {0};

    pack_nil(&buffer);
    pack_bool(&buffer, true);
    pack_bool(&buffer, false);
    assert_packed(&buffer, BYTES(0xc0, 0xc3, 0xc2));
    pack_uint(&buffer, 127);
    pack_uint(&buffer, 128);
    pack_uint(&buffer, 65536);
    pack_uint(&buffer, UINT64_MAX);
    assert_packed(&buffer, BYTES(0x7f, 0xcc, 0x80, 0xce, 0, 1, 0, 0, 0xcf, 0xff, 0xff, 0xff, 0xff,
                                 0xff, 0xff, 0xff, 0xff));
    pack_int(&buffer, -1);
    pack_int(&buffer, -33);
    pack_int(&buffer, 5);
    assert_packed(&buffer, BYTES(0xff, 0xd0, 0xdf, 0x05));
    pack_str(&buffer, "ab");
    pack_bin(&buffer, bytes_of("ab", 2));
    pack_bin(&buffer, bytes_of(NULL, 0));
    assert_packed(&buffer, BYTES(0xa2, 'a', 'b', 0xc4, 2, 'a', 'b', 0xc4, 0));
    pack_array(&buffer, 1);
    pack_map(&buffer, 16);
    pack_raw(&buffer, BYTES(0xc0));
    assert_packed(&buffer, BYTES(0x91, 0xde, 0, 16, 0xc0));
    buffer_fini(&buffer);
}

/* One value of each first byte that there is, with content where it has some. */
static struct bytes example(unsigned first, uint8_t *data)
{
    static const uint8_t fixed[0x20] = {[0x0a] = 4, [0x0b] = 8, [0x0c] = 1, [0x0d] = 2,
                                        [0x0e] = 4, [0x0f] = 8, [0x10] = 1, [0x11] = 2,
                                        [0x12] = 4, [0x13] = 8, [0x14] = 2, [0x15] = 3,
                                        [0x16] = 5, [0x17] = 9, [0x18] = 17};
    static const uint8_t lengths[0x20] = {
        [0x04] = 1, [0x05] = 2, [0x06] = 4, [0x07] = 1, [0x08] = 2, [0x09] = 4, [0x19] = 1,
        [0x1a] = 2, [0x1b] = 4, [0x1c] = 2, [0x1d] = 4, [0x1e] = 2, [0x1f] = 4};
    size_t size = 1;

    memset(data, 0, 64);
    data[0] = (uint8_t)first;
    if (first >= 0x80 && first <= 0x8f) /* fixmap, array, str */
        size += 2 * (first & 0x0f);
    else if (first >= 0x90 && first <= 0x9f)
        size += first & 0x0f;
    else if (first >= 0xa0 && first <= 0xbf)
        size += first & 0x1f;
    else if (first >= 0xc0 && first <= 0xdf && lengths[first & 0x1f]) {
        data[lengths[first & 0x1f]] = 3;
        size += lengths[first & 0x1f] + (first >= 0xde ? 6 : 3) + (first >= 0xc7 && first <= 0xc9);
    } else if (first >= 0xc0 && first <= 0xdf) {
        size += fixed[first & 0x1f];
    }
    return bytes_of(data, size);
}

static void test_finds_the_end_of_every_type(void **)
{
    uint8_t data[64];

    for (unsigned first = 0; first <= 0xff; first++) {
        struct bytes value = example(first, data);
        size_t size = 0;

        if (first == 0xc1)
            continue;
        assert_whole(value, &scan_request);
        /* What follows is not looked at. */
        assert_int_equal(message_size(bytes_of(data, 64), &scan_request, &size, NULL), 0);
        assert_int_equal(size, value.size);
        for (size_t cut = 0; cut < value.size; cut++) {
            assert_int_equal(message_size(bytes_of(data, cut), &scan_request, &size, NULL),
                             SCAN_E_MORE);
            assert_in_range(size, cut + 1, value.size);
        }
    }
}

/* Reads one value with all that is in it; false: a part is missing. */
static bool read_over(struct reader *reader)
{
    struct packed value;
    uint64_t left = 1;

    for (; left > 0; left--) {
        if (!packed_next(reader, &value))
            return false;
        if (value.type == PACKED_ARRAY)
            left += value.number;
        else if (value.type == PACKED_MAP)
            left += 2 * value.number;
    }
    return true;
}

static void test_reads_what_scanning_finds(void **)
{
    uint8_t data[64];

    for (unsigned first = 0; first <= 0xff; first++) {
        struct bytes value = example(first, data);
        struct reader reader = {.rest = value};

        assert_int_equal(read_over(&reader), first != 0xc1);
        assert_int_equal(reader.rest.size, 0);
        for (size_t cut = 0; cut < value.size; cut++) {
            reader = (struct reader){.rest = bytes_of(data, cut)};
            assert_false(read_over(&reader));
        }
    }
}

static struct packed first_of(struct bytes bytes)
{
    struct reader reader = {.rest = bytes};
    struct packed value;

    assert_true(packed_next(&reader, &value));
    assert_int_equal(reader.rest.size, 0);
    return value;
}

static void test_reads_values_in_any_form(void **)
{
    struct packed value = first_of(BYTES(0xcd, 1, 2));

    assert_int_equal(value.type, PACKED_UINT);
    assert_int_equal(value.number, 0x0102);
    value = first_of(BYTES(0xd1, 1, 2)); /* signed, but not below 0 */
    assert_int_equal(value.type, PACKED_UINT);
    assert_int_equal(value.number, 0x0102);
    assert_int_equal(first_of(BYTES(0xd1, 0x80, 0)).type, PACKED_NEGATIVE);
    assert_int_equal(first_of(BYTES(0xff)).type, PACKED_NEGATIVE);
    value = first_of(BYTES(0xcf, 0xff, 0, 0, 0, 0, 0, 0, 1));
    assert_true(value.number == 0xff00000000000001);
    value = first_of(BYTES(0xc5, 0, 2, 'a', 'b'));
    assert_int_equal(value.type, PACKED_BIN);
    assert_true(bytes_equal(value.bytes, bytes_of_string("ab")));
    value = first_of(BYTES(0xd9, 1, 'a'));
    assert_int_equal(value.type, PACKED_STR);
    assert_true(bytes_equal(value.bytes, bytes_of_string("a")));
    value = first_of(BYTES(0xdf, 0, 1, 0, 0));
    assert_int_equal(value.type, PACKED_MAP);
    assert_int_equal(value.number, 1 << 16);
    assert_int_equal(first_of(BYTES(0xc2)).number, 0);
    assert_int_equal(first_of(BYTES(0xc3)).number, 1);
}

static void test_never_asks_for_less_than_what_was_announced(void **)
{
    assert_needs(bytes_of(NULL, 0), &small, 1);
    assert_needs(BYTES(0x94), &small, 5);             /* an array of four */
    assert_needs(BYTES(0x94, 0x00, 0x01), &small, 5); /* two of them here */
    assert_needs(BYTES(0x94, 0x00, 0xc4), &small, 6); /* a bin without its length */
    assert_needs(BYTES(0x94, 0x00, 0xc4, 9), &small, 15);
    assert_needs(BYTES(0x82), &small, 5);
    assert_needs(BYTES(0xdb, 0, 0), &small, 5);
    assert_needs(BYTES(0xdb, 0, 0, 0, 30), &small, 35);
}

static void test_refuses_what_no_message_has(void **)
{
    assert_refused(BYTES(0xc1), &small, "the byte 0xc1, which no message has");
    assert_refused(BYTES(0x92, 0x00, 0xc1), &small, "the byte 0xc1, which no message has");
}

static void test_refuses_by_the_header_alone(void **)
{
    assert_whole(BYTES(0x99, 0, 0, 0, 0, 0, 0, 0, 0, 0), &small);
    assert_refused(BYTES(0x9a), &small, "too many values");
    assert_refused(BYTES(0x85), &small, "too many values");
    assert_refused(BYTES(0xdd, 0xff, 0xff, 0xff, 0xff), &scan_answer, "too many values");
    assert_refused(BYTES(0xdf, 0xff, 0xff, 0xff, 0xff), &scan_answer, "too many values");
    assert_refused(BYTES(0x92, 0x94, 0, 0, 0, 0, 0x94), &small, "too many values");
    assert_refused(BYTES(0xc4, 63), &small, "too large");
    assert_needs(BYTES(0xc4, 62), &small, 64);
    assert_refused(BYTES(0x93, 0xc4, 60), &small, "too large"); /* one byte each for the others */
    assert_refused(BYTES(0xc6, 0xff, 0xff, 0xff, 0xff), &scan_answer, "too large");
    assert_refused(BYTES(0xc9, 0xff, 0xff, 0xff, 0xff, 0), &scan_answer, "too large");
}

static void test_refuses_nesting_past_the_limit(void **)
{
    assert_whole(BYTES(0x91, 0x91, 0x91, 0), &small);
    assert_refused(BYTES(0x91, 0x91, 0x91, 0x91), &small, "nested too deeply");
    assert_refused(BYTES(0x91, 0x91, 0x91, 0x90), &small, "nested too deeply");
    /* Depth is what is open, not what was. */
    assert_whole(BYTES(0x93, 0x91, 0x91, 0, 0x91, 0x91, 0, 0x91, 0), &small);
}

/* The worst a client can do that sends one byte at a time: each of the last `tail` elements of a
 * request is as long as what is still announced, so that it takes a call of its own, and each call
 * begins anew. Returns the values looked at per byte that was sent. */
static uint64_t cost_per_byte(unsigned tail)
{
    static uint8_t data[40000];
    size_t size = 0, needed = 1, at = 3, calls = 0;
    int r = SCAN_E_MORE;

    memset(data, 0, sizeof(data));
    data[0] = 0xdc;
    data[2] = 255;
    at += 255 - tail;
    for (unsigned left = tail; left > 0; left--) {
        data[at] = 0xd9;
        data[at + 1] = (uint8_t)left;
        at += 2 + left;
    }
    for (size_t given = 0; r == SCAN_E_MORE; given++) {
        assert_true(given <= at);
        if (given < needed)
            continue;
        r = message_size(bytes_of(data, given), &scan_request, &size, NULL);
        calls++;
        needed = size;
    }
    assert_int_equal(r, 0);
    assert_int_equal(size, at);
    assert_true(calls > tail);
    return calls * 256 / size;
}

static void test_an_adversary_cannot_make_scanning_costly(void **)
{
    for (unsigned tail = 1; tail <= 255; tail++)
        assert_in_range(cost_per_byte(tail), 0, 16);
}

static void test_the_longest_chain_of_headers_takes_two_calls_a_level(void **)
{
    uint8_t data[64] = {0};
    size_t size = 0, needed = 1, calls = 0;
    int r = SCAN_E_MORE;

    for (unsigned level = 0; level < 8; level++) {
        data[5 * level] = 0xdd;
        data[5 * level + 4] = 1;
    }
    for (size_t given = 0; r == SCAN_E_MORE; given++) {
        if (given < needed)
            continue;
        r = message_size(bytes_of(data, given), &scan_request, &size, NULL);
        calls++;
        needed = size;
    }
    assert_int_equal(r, 0);
    assert_int_equal(size, 41);
    assert_int_equal(calls, 17);
}

static void test_random_bytes_are_judged_within_bounds(void **)
{
    struct prng prng = {.state = 7};
    uint8_t data[40];

    for (unsigned round = 0; round < 20000; round++) {
        size_t given = prng_below(&prng, sizeof(data) + 1);
        size_t size = 0;
        int r;

        for (size_t i = 0; i < given; i++)
            data[i] = (uint8_t)prng_next(&prng);
        r = message_size(bytes_of(data, given), &small, &size, NULL);
        if (r == 0)
            assert_in_range(size, 1, given);
        if (r == SCAN_E_MORE)
            assert_in_range(size, given + 1, small.size_max);
    }
}

static void test_limits_leave_room_for_what_is_allowed(void **)
{
    assert_int_equal(scan_frame.size_max, FRAME_SIZE_MAX);
    assert_true(scan_request.size_max >
                (8 << 20) + CONTEXT_TOKEN_PLAIN_SIZE_MAX + KEY_SIZE_MAX + BUCKET_SIZE_MAX + 512);
    assert_true(scan_frame.size_max > scan_request.size_max);
    assert_int_equal(scan_request.objects_max, 256);
    assert_int_equal(scan_request.depth_max, 8);
}

static void test_a_counted_map_has_the_bytes_of_an_announced_one(void **)
{
    for (uint32_t count = 0; count < 20; count++) {
        CLEANUP(buffer_fini) struct buffer entries = {0}, announced = {0}, counted = {0};
        size_t map;

        for (uint32_t i = 0; i < count; i++) {
            pack_uint(&entries, i);
            pack_map(&entries, 1);
            pack_entry_str(&entries, "nested", "value");
        }
        pack_nil(&announced);
        pack_map(&announced, count);
        pack_raw(&announced, buffer_bytes(&entries));
        pack_nil(&counted);
        map = pack_map_begin(&counted);
        pack_raw(&counted, buffer_bytes(&entries));
        pack_map_end(&counted, map);
        assert_true(bytes_equal(buffer_bytes(&counted), buffer_bytes(&announced)));
    }
}

static void test_a_map_writer_gives_the_bytes_of_an_announced_map(void **)
{
    static const uint32_t counts[] = {0, 1, 13, 14, 15, 16, UINT16_MAX - 2, UINT16_MAX - 1};

    for (unsigned k = 0; k < ARRAY_SIZE(counts); k++) {
        CLEANUP(buffer_fini) struct buffer other = {0}, announced = {0}, written = {0};
        struct map_writer map;

        pack_map(&other, 2);
        pack_entry_bool(&other, "a", true);
        pack_entry_array(&other, "b", 0);
        pack_nil(&announced);
        pack_map(&announced, counts[k] + 2);
        pack_nil(&written);
        map = pack_map_open(&written);
        for (uint32_t i = 0; i < counts[k]; i++) {
            pack_entry_uint(&announced, "number", i);
            pack_uint(pack_key(&map, "number"), i);
        }
        pack_raw(&announced, bytes_of(other.data + 1, other.size - 1));
        pack_map_merge(&map, buffer_bytes(&other));
        pack_map_merge(&map, bytes_of(NULL, 0));
        pack_map_close(&map);
        assert_true(bytes_equal(buffer_bytes(&written), buffer_bytes(&announced)));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_writers_take_the_shortest_form),
        cmocka_unit_test(test_a_counted_map_has_the_bytes_of_an_announced_one),
        cmocka_unit_test(test_a_map_writer_gives_the_bytes_of_an_announced_map),
        cmocka_unit_test(test_finds_the_end_of_every_type),
        cmocka_unit_test(test_reads_what_scanning_finds),
        cmocka_unit_test(test_reads_values_in_any_form),
        cmocka_unit_test(test_never_asks_for_less_than_what_was_announced),
        cmocka_unit_test(test_refuses_what_no_message_has),
        cmocka_unit_test(test_refuses_by_the_header_alone),
        cmocka_unit_test(test_refuses_nesting_past_the_limit),
        cmocka_unit_test(test_an_adversary_cannot_make_scanning_costly),
        cmocka_unit_test(test_the_longest_chain_of_headers_takes_two_calls_a_level),
        cmocka_unit_test(test_random_bytes_are_judged_within_bounds),
        cmocka_unit_test(test_limits_leave_room_for_what_is_allowed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

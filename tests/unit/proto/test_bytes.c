/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/bytes.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static int order(const char *a, const char *b)
{
    return bytes_compare(bytes_of_string(a), bytes_of_string(b));
}

static void test_bytes_are_ordered_with_the_shorter_first(void **)
{
    assert_int_equal(order("", ""), 0);
    assert_int_equal(order("", "a"), -1);
    assert_int_equal(order("ab", "a"), 1);
    assert_int_equal(order("ab", "b"), -1);
    assert_int_equal(order("\xff", "a"), 1); /* as unsigned */
    assert_int_equal(order("ab", "ab"), 0);
}

static void test_bytes_are_equal_only_with_equal_sizes(void **)
{
    assert_true(bytes_equal(bytes_of(NULL, 0), bytes_of_string("")));
    assert_true(bytes_equal(bytes_of_string("ab"), bytes_of("abc", 2)));
    assert_false(bytes_equal(bytes_of_string("ab"), bytes_of_string("abc")));
    assert_false(bytes_equal(bytes_of_string("ab"), bytes_of_string("ac")));
}

static void test_a_buffer_keeps_what_is_appended(void **)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    for (unsigned i = 0; i < 1000; i++)
        buffer_append(&buffer, &(uint8_t){(uint8_t)i}, 1);
    buffer_append(&buffer, NULL, 0);
    assert_int_equal(buffer.size, 1000);
    for (unsigned i = 0; i < 1000; i++)
        assert_int_equal(buffer.data[i], (uint8_t)i);
}

static void test_reserving_makes_room_and_adds_nothing(void **)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    const uint8_t *data;

    buffer_append(&buffer, "ab", 2);
    buffer_reserve(&buffer, 5000);
    assert_int_equal(buffer.size, 2);
    assert_int_equal(buffer.capacity, 5002);
    data = buffer.data;
    for (unsigned i = 0; i < 5000; i++)
        buffer_append_u8(&buffer, 1);
    assert_ptr_equal(buffer.data, data);
}

static void test_consuming_drops_the_first_bytes(void **)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    buffer_append(&buffer, "abcdef", 6);
    buffer_consume(&buffer, 2);
    assert_true(bytes_equal(buffer_bytes(&buffer), bytes_of_string("cdef")));
    buffer_consume(&buffer, 4);
    assert_int_equal(buffer.size, 0);
    buffer_append(&buffer, "x", 1);
    assert_true(bytes_equal(buffer_bytes(&buffer), bytes_of_string("x")));
}

static void test_clearing_keeps_the_memory_and_finishing_frees_it(void **)
{
    struct buffer buffer = {0};
    size_t capacity;

    buffer_append(&buffer, "abc", 3);
    capacity = buffer.capacity;
    buffer_clear(&buffer);
    assert_int_equal(buffer.size, 0);
    assert_int_equal(buffer.capacity, capacity);
    buffer_fini(&buffer);
    assert_null(buffer.data);
    assert_int_equal(buffer.capacity, 0);
}

static void test_integers_are_little_endian(void **)
{
    static const uint8_t expected[] = {1, 3, 2, 7, 6, 5, 4, 15, 14, 13, 12, 11, 10, 9, 8};
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct reader reader;

    buffer_append_u8(&buffer, 0x01);
    buffer_append_u16(&buffer, 0x0203);
    buffer_append_u32(&buffer, 0x04050607);
    buffer_append_u64(&buffer, UINT64_C(0x08090a0b0c0d0e0f));
    assert_true(bytes_equal(buffer_bytes(&buffer), bytes_of(expected, sizeof(expected))));
    reader = (struct reader){.rest = buffer_bytes(&buffer)};
    assert_int_equal(reader_u8(&reader), 0x01);
    assert_int_equal(reader_u16(&reader), 0x0203);
    assert_int_equal(reader_u32(&reader), 0x04050607);
    assert_int_equal(reader_u64(&reader), UINT64_C(0x08090a0b0c0d0e0f));
    assert_int_equal(reader.rest.size, 0);
    assert_false(reader.failed);
}

static void test_a_reader_fails_at_the_end_and_stays_failed(void **)
{
    struct reader reader = {.rest = bytes_of("abc", 3)};

    assert_int_equal(reader_u32(&reader), 0);
    assert_true(reader.failed);
    assert_int_equal(reader_u8(&reader), 0); /* though there is a byte */
    assert_int_equal(reader_bytes(&reader, 1).size, 0);
    assert_true(reader.failed);
}

static void test_a_reader_gives_views_into_its_input(void **)
{
    static const char input[] = "abc";
    struct reader reader = {.rest = bytes_of(input, 3)};

    assert_ptr_equal(reader_bytes(&reader, 1).data, input);
    assert_ptr_equal(reader_bytes(&reader, 2).data, input + 1);
    assert_int_equal(reader_bytes(&reader, 0).size, 0);
    assert_false(reader.failed);
    assert_int_equal(reader_bytes(&reader, SIZE_MAX).size, 0);
    assert_true(reader.failed);
}

/* Their arguments may read a clock or consume input. */
static void test_min_and_max_evaluate_each_argument_once(void **)
{
    uint64_t calls = 0;

    assert_int_equal(MIN(++calls, UINT64_MAX), 1);
    assert_int_equal(MIN(UINT64_MAX, ++calls), 2);
    assert_int_equal(MAX(++calls, 0U), 3);
    assert_int_equal(MAX(0U, ++calls), 4);
    assert_int_equal(calls, 4);
    assert_true(MIN(-1, 1) == -1 && MAX(0.25, 0.5) == 0.5);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_bytes_are_ordered_with_the_shorter_first),
        cmocka_unit_test(test_bytes_are_equal_only_with_equal_sizes),
        cmocka_unit_test(test_a_buffer_keeps_what_is_appended),
        cmocka_unit_test(test_reserving_makes_room_and_adds_nothing),
        cmocka_unit_test(test_consuming_drops_the_first_bytes),
        cmocka_unit_test(test_clearing_keeps_the_memory_and_finishing_frees_it),
        cmocka_unit_test(test_integers_are_little_endian),
        cmocka_unit_test(test_a_reader_fails_at_the_end_and_stays_failed),
        cmocka_unit_test(test_a_reader_gives_views_into_its_input),
        cmocka_unit_test(test_min_and_max_evaluate_each_argument_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

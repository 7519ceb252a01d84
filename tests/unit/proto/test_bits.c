/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/bits.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void test_each_width_has_its_count_and_its_ends(void **)
{
    const uint8_t narrow = 0x7e;

    assert_int_equal(BITS_COUNT(0U), 0);
    assert_int_equal(BITS_COUNT(narrow & 0x0f), 3);
    assert_int_equal(BITS_FIRST(narrow), 1);
    assert_int_equal(BITS_LAST(narrow), 6);
    assert_int_equal(BITS_LAST(UINT32_MAX), 31);
    assert_int_equal(BITS_LAST(UINT64_MAX), 63);
    for (unsigned first = 0; first < 128; first++) {
        for (unsigned last = first; last < 128; last++) {
            const uint128 set = (uint128)1 << first | (uint128)1 << last;

            assert_int_equal(BITS_COUNT(set), first == last ? 1 : 2);
            assert_int_equal(BITS_FIRST(set), first);
            assert_int_equal(BITS_LAST(set), last);
        }
    }
}

static void test_a_set_is_evaluated_once(void **)
{
    unsigned calls = 0, seen = 0;

    assert_int_equal(BITS_FIRST(++calls), 0);
    assert_int_equal(BITS_LAST(++calls), 1);
    BITS_FOR_EACH (i, ++calls)
        seen |= 1U << i;
    assert_int_equal(seen, 3);
    assert_int_equal(BITS_COUNT(++calls), 1);
    assert_int_equal(calls, 4);
}

static void test_the_loop_walks_a_copy_in_ascending_order(void **)
{
    static const unsigned expected[] = {0, 63, 64, 127};
    uint128 set = (uint128)1 << 127 | (uint128)3 << 63 | 1;
    unsigned count = 0;

    BITS_FOR_EACH (i, set) {
        assert_in_range(count, 0, ARRAY_SIZE(expected) - 1);
        assert_int_equal(i, expected[count++]);
        set = 0;
    }
    BITS_FOR_EACH (i, set)
        fail_msg("the empty set has %u", i);
    assert_int_equal(count, ARRAY_SIZE(expected));
}

static void test_break_and_continue_work_as_in_a_plain_loop(void **)
{
    unsigned seen = 0;

    BITS_FOR_EACH (row, 0x5U) {
        BITS_FOR_EACH (column, 0xffU) {
            if (column == 1)
                continue;
            if (column == 4)
                break;
            seen |= 1U << (8 * row + column);
        }
    }
    assert_int_equal(seen, 0x0d000d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_width_has_its_count_and_its_ends),
        cmocka_unit_test(test_a_set_is_evaluated_once),
        cmocka_unit_test(test_the_loop_walks_a_copy_in_ascending_order),
        cmocka_unit_test(test_break_and_continue_work_as_in_a_plain_loop),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

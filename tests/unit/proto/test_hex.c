/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/hex.h"

#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static const uint8_t sample[] = {0x00, 0x9a, 0xff};

static void test_digits_are_appended_in_lower_case(void **)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    buffer_append_u8(&buffer, '#');
    hex_append(&buffer, bytes_of(NULL, 0));
    hex_append(&buffer, bytes_of(sample, sizeof(sample)));
    assert_true(bytes_equal(buffer_bytes(&buffer), bytes_of_string("#009aff")));
}

static void test_only_the_right_number_of_digits_is_decoded(void **)
{
    static const char *const bad[] = {"", "009a", "009af", "009aff00", "009afg", "00 9af"};
    uint8_t decoded[sizeof(sample)];

    assert_true(hex_decode(bytes_of_string("009AfF"), decoded, sizeof(decoded)));
    assert_memory_equal(decoded, sample, sizeof(sample));
    for (unsigned i = 0; i < ARRAY_SIZE(bad); i++)
        assert_false(hex_decode(bytes_of_string(bad[i]), decoded, sizeof(decoded)));
}

static void test_a_digit_has_its_value_in_either_case(void **)
{
    for (unsigned value = 0; value < 16; value++) {
        assert_int_equal(hex_value((uint8_t)HEX_DIGITS[value]), value);
        assert_int_equal(hex_value((uint8_t)toupper(HEX_DIGITS[value])), value);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_digits_are_appended_in_lower_case),
        cmocka_unit_test(test_only_the_right_number_of_digits_is_decoded),
        cmocka_unit_test(test_a_digit_has_its_value_in_either_case),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/text.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void test_strings_are_appended_without_size_or_terminator(void **)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    text_append(&buffer, "");
    text_append(&buffer, "ab");
    text_append(&buffer, "c");
    assert_true(bytes_equal(buffer_bytes(&buffer), bytes_of_string("abc")));
}

static void test_a_prefix_may_be_empty_or_the_whole_text(void **)
{
    static const struct {
        const char *text, *prefix;
        bool begins;
    } cases[] = {
        {"", "", true},       {"ab", "", true},   {"ab", "a", true},  {"ab", "ab", true},
        {"ab", "abc", false}, {"ab", "b", false}, {"ab", "A", false}, {"", "a", false},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        assert_int_equal(text_begins_with(cases[i].text, cases[i].prefix), cases[i].begins);
        assert_int_equal(bytes_begin_with_text(bytes_of_string(cases[i].text), cases[i].prefix),
                         cases[i].begins);
    }
    assert_false(bytes_begin_with_text(bytes_of("abc", 2), "abc"));
    assert_false(bytes_begin_with_text(bytes_of(NULL, 0), "a"));
}

static void test_a_word_matches_in_either_case_but_only_whole(void **)
{
    assert_true(text_is(bytes_of_string("Host"), "hOST"));
    assert_true(text_is(bytes_of(NULL, 0), ""));
    assert_false(text_is(bytes_of_string("hos"), "host"));
    assert_false(text_is(bytes_of("host", 5), "host"));
    assert_false(text_is(bytes_of_string("["), "{"));
}

static void test_integers_are_read_and_written_up_to_their_limits(void **)
{
    static const char *const good[] = {"0", "-1", "9223372036854775807", "-9223372036854775808"};
    static const char *const bad[] = {
        "", "-", "+1", "1x", "9223372036854775808", "-9223372036854775809"};
    uint8_t room[TEXT_DIGITS_SIZE];
    int64_t number;

    for (unsigned i = 0; i < ARRAY_SIZE(good); i++) {
        assert_true(text_to_integer(bytes_of_string(good[i]), &number));
        assert_true(bytes_equal(text_digits(number, room), bytes_of_string(good[i])));
    }
    for (unsigned i = 0; i < ARRAY_SIZE(bad); i++)
        assert_false(text_to_integer(bytes_of_string(bad[i]), &number));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_strings_are_appended_without_size_or_terminator),
        cmocka_unit_test(test_a_prefix_may_be_empty_or_the_whole_text),
        cmocka_unit_test(test_a_word_matches_in_either_case_but_only_whole),
        cmocka_unit_test(test_integers_are_read_and_written_up_to_their_limits),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

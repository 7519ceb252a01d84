/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/utf8.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

/* Spreads the code over `size` bytes, even if it needs fewer or is no character. */
static void encode(uint32_t code, unsigned size, uint8_t ret_text[static 4])
{
    static const uint8_t leads[] = {[2] = 0xc0, [3] = 0xe0, [4] = 0xf0};

    for (unsigned i = size - 1; i > 0; i--, code >>= 6)
        ret_text[i] = 0x80 | (code & 0x3f);
    ret_text[0] = (uint8_t)(leads[size] | code);
}

static void test_only_the_shortest_form_of_a_character_is_decoded(void **)
{
    static const uint32_t room[] = {0, 1 << 7, 1 << 11, 1 << 16, 1 << 21};
    uint8_t text[4];

    for (unsigned size = 1; size <= 4; size++) {
        for (uint32_t code = 0; code < room[size]; code++) {
            const bool valid = code >= room[size - 1] && code <= 0x10ffff && code >> 11 != 0x1b;
            struct utf8_character found;

            encode(code, size, text);
            found = utf8_decode(text, size);
            assert_int_equal(found.size, valid ? size : 0);
            assert_int_equal(found.code, valid ? code : 0);
        }
    }
}

static void test_a_broken_sequence_is_no_character(void **)
{
    static const char *const broken[] = {"\x80\x80", "\xc3(", "\xe2\x82\xc3", "\xf8\x90\x80\x80"};

    for (unsigned i = 0; i < ARRAY_SIZE(broken); i++)
        assert_int_equal(utf8_decode((const uint8_t *)broken[i], strlen(broken[i])).size, 0);
    assert_int_equal(utf8_decode((const uint8_t *)"\xe2\x82\xac", 2).size, 0);
    assert_int_equal(utf8_decode((const uint8_t *)"\xe2\x82\xac!", 4).code, 0x20ac);
}

static void test_only_characters_that_can_be_shown_stay(void **)
{
    static const struct {
        const char *text, *shown;
    } cases[] = {
        {"", ""},
        {"caf\xc3\xa9 \xe2\x82\xac \xf0\x9f\x90\x9f \xc2\xa0", NULL},
        {"\xed\x9f\xbf \xee\x80\x80 \xf4\x8f\xbf\xbf", NULL},
        {"caf\xe9", "caf?"},
        {"a\x1b\n\x7f", "a???"},
        {"\xc2\x9f", "??"},                                        /* a control character too */
        {"\xc1\xbf \xe0\x9f\xbf \xf0\x8f\xbf\xbf", "?? ??? ????"}, /* longer than needed */
        {"\xed\xa0\x80 \xf4\x90\x80\x80 \xf8", "??? ???? ?"},
        {"\xe2\x82", "??"},
        {"\xe2\xc3\xa9", "?\xc3\xa9"},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        char text[32];

        (void)snprintf(text, sizeof(text), "%s", cases[i].text);
        text_make_readable(text, strlen(text));
        assert_string_equal(text, cases[i].shown ? cases[i].shown : cases[i].text);
        assert_int_equal(text_is_readable(cases[i].text), strcmp(text, cases[i].text) == 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_the_shortest_form_of_a_character_is_decoded),
        cmocka_unit_test(test_a_broken_sequence_is_no_character),
        cmocka_unit_test(test_only_characters_that_can_be_shown_stay),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

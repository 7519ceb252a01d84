/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules for fields and terms. Stores save terms, so none of these results may ever change.
 * tests/fuzz/fuzz_terms.c compares the finding of fields with Jansson. */
#include "proto/model/terms.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>
#include <jansson.h>

enum { LARGE = 1 << 20 };

/* `declared` has fields with spaces between them. Returns the fault, if any. */
static const char *encode(const char *declared, struct buffer *ret_fields)
{
    const char *fault;

    do {
        const size_t size = strcspn(declared, " ");

        fault = index_fields_add(ret_fields, bytes_of(declared, size));
        declared += size;
    } while (!fault && *declared++ == ' ');
    return fault;
}

/* Returns the terms in hexadecimal, with spaces between them. */
static const char *terms_in(const char *declared, struct bytes value, char ret_text[static 512])
{
    CLEANUP(buffer_fini) struct buffer fields = {0};
    CLEANUP(buffer_fini) struct buffer terms = {0};
    size_t size = 0;

    assert_null(encode(declared, &fields));
    terms_of_value(buffer_bytes(&fields), value, &terms);
    for (size_t at = 0; at < terms.size; at += sizeof(struct term)) {
        const struct term *term = (const struct term *)(terms.data + at);

        size = size > 64 ? 0 : size; /* Of many terms, only the last ones are of interest. */
        for (unsigned i = 0; i < term->size; i++)
            size += (size_t)sprintf(ret_text + size, size && !i ? " %02x" : "%02x", term->data[i]);
    }
    return ret_text;
}

#define TERMS(declared, json) terms_in(declared, bytes_of_string(json), (char[512]){0})

static int compare_scalars(const char *a, const char *b)
{
    struct term left = {0}, right = {0};

    (void)term_add_scalar(&left, bytes_of_string(a));
    (void)term_add_scalar(&right, bytes_of_string(b));
    return bytes_compare(term_bytes(&left), term_bytes(&right));
}

static void test_the_encoding_never_changes(void **)
{
    assert_int_equal(INDEX_RULES, 1);
    assert_string_equal(TERMS("a b c", "{\"c\":true,\"b\":false}"), "01020300");
    assert_string_equal(TERMS("a b", "{\"a\":\"x\\u0000\",\"b\":1}"),
                        "057801010004bff0000000000000800000");
    assert_string_equal(TERMS("a", "{\"a\":18446744073709551615}"), "04c3f00000000000007fff00");
    assert_string_equal(TERMS("a", "{\"a\":\"0123456789012345678901234567890123456789"
                                   "01234567890123456789012345\"}") +
                            2 * TERM_STRING_SIZE,
                        "33603ad49f373bd4fa00");
}

static void test_scalars_sort_by_type_and_then_by_value(void **)
{
    static const char *const ascending[] = {"null",
                                            "false",
                                            "true",
                                            "-1e300",
                                            "-9223372036854775808",
                                            "-9223372036854775807",
                                            "-1.5",
                                            "-1",
                                            "0",
                                            "1e-300",
                                            "1",
                                            "9007199254740992",
                                            "9007199254740993",
                                            "9223372036854775807",
                                            "9223372036854775808",
                                            "18446744073709551614",
                                            "18446744073709551615",
                                            "1e30",
                                            "\"\"",
                                            "\"\\u0000\"",
                                            "\"\\u0001\"",
                                            "\"3\"",
                                            "\"a\"",
                                            "\"a\\u0000\"",
                                            "\"ab\"",
                                            "\"\\u00e9\"",
                                            "{}"};

    for (unsigned i = 1; i < ARRAY_SIZE(ascending); i++)
        assert_true(compare_scalars(ascending[i - 1], ascending[i]) < 0);
    assert_int_equal(compare_scalars("1", "1.0"), 0);
    assert_int_equal(compare_scalars("100", "1E2"), 0);
    assert_int_equal(compare_scalars("0", "-0"), 0);
    assert_int_equal(compare_scalars("0", "1e-400"), 0);
    assert_int_equal(compare_scalars("{}", "1e400"), 0);
    assert_int_equal(compare_scalars("{}", "-1e400"), 0);
    assert_int_equal(compare_scalars("\"\\u00e9\"", "\"\xc3\xa9\""), 0);
}

static void test_long_strings_differ_by_their_digest(void **)
{
    char a[256], b[256];

    (void)sprintf(a, "\"%0200da\"", 0);
    (void)sprintf(b, "\"%0200db\"", 0);
    assert_int_not_equal(compare_scalars(a, b), 0);
}

static void test_fields_are_found_as_people_write_them(void **)
{
    assert_string_equal(TERMS("a", "\xEF\xBB\xBF\r\n{\t\"a\" : true }"), "0300");
    assert_string_equal(TERMS("a", "{\"a\":true,\"a\":false}"), "0300");
    assert_string_equal(TERMS("a", "{\"x\":NaN,\"y\":{\"a\":1},\"\\u0061\":true}"), "0300");
    assert_string_equal(TERMS("a.b a\\.b", "{\"a.b\":false,\"a\":{\"b\":true}}"), "030200");
    assert_string_equal(TERMS("a.b", "{\"a\":5}"), "0100");
}

static void test_a_name_is_found_however_it_is_escaped(void **)
{
    static const char *const spellings[][2] = {
        {"a/\"", "\\u0061\\/\\\""}, {"a\\\\", "a\\\\"},
        {"a\\\\", "a\\u005C"},      {"größe", "gr\\u00f6\\u00DFe"},
        {"größe", "grö\\u00dfe"},   {"поле", "\\u043f\\u043e\\u043b\\u0435"},
        {"名前", "\\u540d\\u524d"}, {"😀x", "\\ud83d\\ude00x"},
        {"x😀", "x\\uD83D\\uDE00"}};
    static const char *const others[][2] = {
        {"n", "\\n"},   {"ö", "\\u0136"},  {"ö", "\\u00f6x"},       {"öx", "\\u00f6"},
        {"ö", "\\uf6"}, {"😀", "\\ude00"}, {"😀", "\\ud83e\\ude00"}};
    char json[128];

    for (unsigned i = 0; i < ARRAY_SIZE(spellings); i++) {
        (void)sprintf(json, "{\"%s\":true}", spellings[i][1]);
        assert_string_equal(TERMS(spellings[i][0], json), "0300");
    }
    for (unsigned i = 0; i < ARRAY_SIZE(others); i++) {
        (void)sprintf(json, "{\"%s\":true}", others[i][1]);
        assert_string_equal(TERMS(others[i][0], json), "0100");
    }
}

static unsigned allocations;

static void *count_allocation(size_t size)
{
    allocations++;
    return malloc(size);
}

/* Jansson takes many times as long to decode a name as the search takes to pass it. */
static void test_the_escaped_names_of_other_members_are_not_decoded(void **)
{
    static const char json[] =
        "{\"\\u043f\\u043e\\u043b\\u0435\":1,\"\\u0433\\u043e\\u0440\\u0430\":2,"
        "\"\\ud83d\\ude00\":3,\"n\":true,\"роза\":false}";

    json_set_alloc_funcs(count_allocation, free);
    assert_string_equal(TERMS("n роза", json), "030200");
    assert_int_equal(allocations, 0);
    assert_string_equal(TERMS("n", "{\"\\u006e\":true}"), "0300");
    assert_int_not_equal(allocations, 0);
    json_set_alloc_funcs(malloc, free);
}

static void test_a_marked_field_has_a_term_for_each_element(void **)
{
    assert_string_equal(TERMS("a t[] b", "{\"a\":true,\"t\":[false,true]}"), "03020100 03030100");
    assert_string_equal(TERMS("t[]", "{\"t\":true}"), "0300");
    assert_string_equal(TERMS("t[]", "{\"t\":[]}"), "0100");
    assert_string_equal(TERMS("i[].s", "{\"i\":[{\"s\":[true,false]},{},{\"s\":true}]}"),
                        "0300 0200 0100 0300");
}

static void test_what_no_query_matches_leaves_a_remark(void **)
{
    CLEANUP(buffer_fini) struct buffer json = {0};
    char text[512];

    assert_string_equal(TERMS("a", "[{\"a\":1}]"), "f000");
    assert_string_equal(TERMS("a", ""), "f000");
    assert_string_equal(TERMS("a b", "{\"a\":true,\"b\":[1]}"), "030600 f000");
    assert_string_equal(TERMS("i.s", "{\"i\":[{\"s\":1}]}"), "0600 f000");
    assert_string_equal(TERMS("t[]", "{\"t\":[[1]]}"), "0600 f000");
    buffer_append(&json, "{\"t\":[true", 10);
    for (unsigned count = 2; count <= TERMS_OF_VALUE_MAX + 1; count++) {
        buffer_append(&json, ",true]}", 7);
        if (count >= TERMS_OF_VALUE_MAX) {
            assert_int_equal(strstr(terms_in("t[]", buffer_bytes(&json), text), "f100") != NULL,
                             count > TERMS_OF_VALUE_MAX);
        }
        json.size -= 2;
    }
}

/* With quadratic time, any of these would take hours. With recursion, some would crash. */
static void test_no_value_takes_more_than_linear_time(void **)
{
    static const char *const beginnings[] = {"{\"a\":", "{\"a\":[", "{\"a\":\"", "{\"", "{"};
    static const char *const pieces[] = {"[",  "{\"a\":[", "\\\\", "\\\"",           "\"a\":{",
                                         "9",  "0.1",      " ",    "\"\\u0062\":1,", "{},",
                                         "[],"};
    static const char *const ends[] = {"", "\"}", "]}"};
    CLEANUP(buffer_fini) struct buffer json = {0};
    char text[512];

    for (unsigned i = 0; i < ARRAY_SIZE(beginnings) * ARRAY_SIZE(pieces); i++) {
        const char *beginning = beginnings[i / ARRAY_SIZE(pieces)];
        const struct bytes piece = bytes_of_string(pieces[i % ARRAY_SIZE(pieces)]);
        const char *end = ends[i % ARRAY_SIZE(ends)];

        buffer_clear(&json);
        buffer_append(&json, beginning, strlen(beginning));
        while (json.size < LARGE)
            buffer_append(&json, piece.data, piece.size);
        buffer_append(&json, end, strlen(end));
        assert_true(strlen(terms_in("a a.a.a.a.a.a.a.a[]", buffer_bytes(&json), text)) > 0);
    }
}

static void test_a_field_has_one_normal_form(void **)
{
    static const char *const same[] = {"i[].s", "i.s[]", "i[].s[]"};

    for (unsigned i = 0; i < ARRAY_SIZE(same); i++) {
        CLEANUP(buffer_fini) struct buffer fields = {0};

        assert_null(encode(same[i], &fields));
        assert_true(bytes_equal(buffer_bytes(&fields), bytes_of_string("\1\5i.s[]")));
        assert_true(index_fields_are_valid(buffer_bytes(&fields)));
    }
    assert_false(index_fields_are_valid(bytes_of_string("\1\5i[].s")));
    assert_false(index_fields_are_valid(bytes_of_string("\2\1a")));
    assert_false(index_fields_are_valid(bytes_of_string("\1\2a")));
    assert_false(index_fields_are_valid(bytes_of_string("\1")));
}

static void test_malformed_fields_are_refused(void **)
{
    static const char *const refused[] = {"",
                                          ".",
                                          "a.",
                                          ".a",
                                          "a..b",
                                          "[]",
                                          "a[0]",
                                          "a[]b",
                                          "a[][]",
                                          "a]",
                                          "a\\",
                                          "a\\b",
                                          "a\n",
                                          "\xff",
                                          "a a",
                                          "a a[]",
                                          "a[] b[]",
                                          "a b c d",
                                          "a.a.a.a.a.a.a.a.a"};
    char longest[INDEX_PATH_SIZE_MAX + 4];

    for (unsigned i = 0; i < ARRAY_SIZE(refused); i++) {
        CLEANUP(buffer_fini) struct buffer fields = {0};

        assert_non_null(encode(refused[i], &fields));
    }
    for (int size = INDEX_PATH_SIZE_MAX; size <= INDEX_PATH_SIZE_MAX + 1; size++) {
        CLEANUP(buffer_fini) struct buffer fields = {0};

        (void)sprintf(longest, "%0*d[]", size, 0);
        assert_int_equal(encode(longest, &fields) != NULL, size > INDEX_PATH_SIZE_MAX);
    }
}

static bool has(const char *array, const char *element)
{
    CLEANUP(buffer_fini) struct buffer fields = {0};
    CLEANUP(buffer_fini) struct buffer terms = {0};
    struct term scalar = {0};
    char value[256];

    assert_null(encode("a[]", &fields));
    (void)snprintf(value, sizeof(value), "{\"a\":[%s]}", array);
    (void)term_add_scalar(&scalar, bytes_of_string(element));
    terms_of_value_with(buffer_bytes(&fields), term_bytes(&scalar), bytes_of_string(value), &terms);
    return terms.size > 0;
}

#define LONG(end) ("\"0123456789012345678901234567890123456789012345678901234567890123" end "\"")

static void test_an_element_is_found_however_it_is_spelt(void **)
{
    static const char *const spellings[] = {"\"ab\"",
                                            "\"a\\u0062\"",
                                            "\"\\u00e8\",\"\\u0061b\"",
                                            "\"\"",
                                            "\"a/\"",
                                            "\"a\\/\"",
                                            "\"\xc3\xa9\"",
                                            "\"\\u00e9\"",
                                            "\"\\n\"",
                                            "\"\n\"",
                                            "\"\\\"\"",
                                            "\"\\\\\"",
                                            "\"\\u0000\"",
                                            "\"\x01\"",
                                            "\"\\u0001\"",
                                            "\"\x7f\"",
                                            "\"\\u007F\"",
                                            LONG(""),
                                            LONG("x"),
                                            LONG("\\n"),
                                            "120",
                                            "-120",
                                            "1200,120",
                                            "120.0",
                                            "12e1",
                                            "12E1",
                                            "1.2e+2",
                                            "119.99999999999999999999",
                                            "0",
                                            "-0",
                                            "0.5",
                                            "5e-1",
                                            "9007199254740993",
                                            "-9007199254740993",
                                            "9223372036854775807",
                                            "-9223372036854775808",
                                            "18446744073709551615",
                                            "18446744073709551616",
                                            "18446744073709551617",
                                            "true",
                                            "null"};

    for (unsigned i = 0; i < ARRAY_SIZE(spellings); i++) {
        const char *comma = strchr(spellings[i], ',');

        for (unsigned j = 0; j < ARRAY_SIZE(spellings); j++) {
            if (!strchr(spellings[j], ',')) {
                assert_int_equal(has(spellings[i], spellings[j]),
                                 compare_scalars(comma ? comma + 1 : spellings[i], spellings[j]) ==
                                     0);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_encoding_never_changes),
        cmocka_unit_test(test_scalars_sort_by_type_and_then_by_value),
        cmocka_unit_test(test_long_strings_differ_by_their_digest),
        cmocka_unit_test(test_fields_are_found_as_people_write_them),
        cmocka_unit_test(test_a_name_is_found_however_it_is_escaped),
        cmocka_unit_test(test_the_escaped_names_of_other_members_are_not_decoded),
        cmocka_unit_test(test_a_marked_field_has_a_term_for_each_element),
        cmocka_unit_test(test_an_element_is_found_however_it_is_spelt),
        cmocka_unit_test(test_what_no_query_matches_leaves_a_remark),
        cmocka_unit_test(test_no_value_takes_more_than_linear_time),
        cmocka_unit_test(test_a_field_has_one_normal_form),
        cmocka_unit_test(test_malformed_fields_are_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

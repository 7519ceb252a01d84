/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/log_limit.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

static bool pass(struct log_limit *limit, enum log_level level, const char *text, uint64_t now_ms,
                 uint32_t *suppressed)
{
    *suppressed = 0;
    return log_limit_pass(limit, level, bytes_of_string(text), now_ms, suppressed);
}

static void test_one_refusal_of_a_code_in_ten_seconds(void **)
{
    struct log_limit limit = {0};
    uint32_t suppressed;

    assert_true(pass(&limit, LOG_INFO, "request-refused code=a peer=1", 1000, &suppressed));
    for (unsigned i = 0; i < 7; i++)
        assert_false(pass(&limit, LOG_ERROR, "request-refused code=a peer=2", 1001, &suppressed));
    assert_true(pass(&limit, LOG_INFO, "request-refused code=b peer=1", 1002, &suppressed));
    assert_true(pass(&limit, LOG_INFO, "client-refused code=a", 1003, &suppressed));
    assert_true(pass(&limit, LOG_INFO, "client-refused", 1003, &suppressed));
    assert_false(pass(&limit, LOG_INFO, "client-refused reason=x", 1003, &suppressed));
    assert_true(
        pass(&limit, LOG_INFO, "request-refused code=a", 1000 + LOG_WINDOW_MS, &suppressed));
    assert_int_equal(suppressed, 7);
}

static void test_a_flood_of_anything_but_errors_is_cut(void **)
{
    struct log_limit limit = {0};
    uint32_t suppressed;
    unsigned passed = 0, errors = 0;

    for (unsigned i = 0; i < 10 * LOG_LINES_MAX; i++) {
        passed += pass(&limit, LOG_INFO, "link-up peer=1", 5, &suppressed);
        errors += pass(&limit, LOG_ERROR, "disk-failed", 5, &suppressed);
    }
    assert_int_equal(passed, LOG_LINES_MAX);
    assert_int_equal(errors, 10 * LOG_LINES_MAX);
}

static void test_many_classes_are_no_way_around_and_no_harm(void **)
{
    struct log_limit limit = {0};
    uint32_t suppressed;
    char text[32];

    for (unsigned i = 0; i < 10 * LOG_CLASSES_MAX; i++) {
        (void)snprintf(text, sizeof(text), "x-refused code=%u", i);
        assert_true(pass(&limit, LOG_INFO, text, i, &suppressed));
    }
    assert_false(pass(&limit, LOG_INFO, text, 10 * LOG_CLASSES_MAX, &suppressed));
}

static void test_any_text_has_a_class(void **)
{
    struct log_limit limit = {0};
    uint32_t suppressed;

    assert_true(pass(&limit, LOG_INFO, "", 1, &suppressed));
    assert_true(pass(&limit, LOG_INFO, " ", 1, &suppressed));
    assert_true(pass(&limit, LOG_INFO, "-refused code=", 1, &suppressed));
    assert_false(pass(&limit, LOG_INFO, "-refused code=", 1, &suppressed));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_one_refusal_of_a_code_in_ten_seconds),
        cmocka_unit_test(test_a_flood_of_anything_but_errors_is_cut),
        cmocka_unit_test(test_many_classes_are_no_way_around_and_no_harm),
        cmocka_unit_test(test_any_text_has_a_class),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

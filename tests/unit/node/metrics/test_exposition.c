/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/metrics/exposition.h"
#include "tests/unit/node/metrics/exposition_check.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#define HEAD    "# HELP shoal_a_total Help.\n# TYPE shoal_a_total counter\n"
#define BUCKETS "# HELP shoal_h Help.\n# TYPE shoal_h histogram\n"

static bool is_fine(const char *text)
{
    char fault[EXPOSITION_FAULT_SIZE];
    struct exposition_found found;

    return exposition_check(bytes_of_string(text), &found, fault);
}

static void test_the_check_takes_what_the_format_allows(void **)
{
    assert_true(is_fine(""));
    assert_true(is_fine(HEAD));
    assert_true(is_fine(HEAD "shoal_a_total 1\n"));
    assert_true(is_fine(HEAD "shoal_a_total{x=\"1\"} 1\nshoal_a_total{x=\"2\"} 1.5\n"));
    assert_true(is_fine(HEAD "shoal_a_total{x=\"\\\\ \\\" \\n } ,\"} 1\n"));
    assert_true(is_fine(BUCKETS "shoal_h_bucket{le=\"0.5\"} 1\nshoal_h_bucket{le=\"+Inf\"} 1\n"
                                "shoal_h_sum 0.1\nshoal_h_count 1\n"));
}

/* A check that finds nothing would be worth nothing. */
static void test_the_check_refuses_what_is_wrong(void **)
{
    static const char *const wrong[] = {
        "shoal_a_total 1\n",
        "\n",
        "# HELP shoal_a_total Help.\n",
        "# TYPE shoal_a_total counter\n",
        "# HELP shoal_a_total Help.\n# TYPE shoal_b_total counter\n",
        "# HELP shoal_a_total Help.\n# TYPE shoal_a_total untyped\n",
        "# HELP a_total Help.\n# TYPE a_total counter\n",
        "# HELP shoal_a Help.\n# TYPE shoal_a counter\n",
        "# HELP shoal_a_total Help.\n# TYPE shoal_a_total gauge\n",
        "# HELP shoal_a_count Help.\n# TYPE shoal_a_count gauge\n",
        "# HELP shoal_duration Help.\n# TYPE shoal_duration gauge\n",
        HEAD HEAD,
        HEAD "shoal_a_total 1",
        HEAD "shoal_a_total  1\n",
        HEAD "shoal_a_total 1 \n",
        HEAD "shoal_a_total 1e3\n",
        HEAD "shoal_a_total 1.\n",
        HEAD "shoal_a_total -1\n",
        HEAD "shoal_a_total NaN\n",
        HEAD "shoal_b_total 1\n",
        HEAD "shoal_a_total 1\nshoal_a_total 2\n",
        HEAD "shoal_a_total{x=\"1\"} 1\nshoal_a_total{x=\"1\"} 1\n",
        HEAD "shoal_a_total{} 1\n",
        HEAD "shoal_a_total{x=1} 1\n",
        HEAD "shoal_a_total{1x=\"1\"} 1\n",
        HEAD "shoal_a_total{x=\"1\",x=\"2\"} 1\n",
        HEAD "shoal_a_total{x=\"1\",} 1\n",
        HEAD "shoal_a_total{x=\"\\t\"} 1\n",
        HEAD "shoal_a_total{x=\"\"\"} 1\n",
        HEAD "shoal_a_total{le=\"1\"} 1\n",
        BUCKETS "shoal_h 1\n",
        BUCKETS "shoal_h_bucket{le=\"1\"} 1\n",
        BUCKETS "shoal_h_bucket{le=\"1\"} 1\nshoal_h_sum 1\nshoal_h_count 1\n",
        BUCKETS "shoal_h_bucket{le=\"+Inf\"} 1\nshoal_h_count 1\nshoal_h_sum 1\n",
        BUCKETS "shoal_h_bucket{le=\"+Inf\"} 1\nshoal_h_sum 1\n",
        BUCKETS "shoal_h_bucket{le=\"+Inf\"} 1\nshoal_h_sum 1\nshoal_h_count 2\n",
        BUCKETS "shoal_h_bucket{le=\"2\"} 1\nshoal_h_bucket{le=\"1\"} 1\n"
                "shoal_h_bucket{le=\"+Inf\"} 1\nshoal_h_sum 1\nshoal_h_count 1\n",
        BUCKETS "shoal_h_bucket{le=\"1\"} 2\nshoal_h_bucket{le=\"+Inf\"} 1\n"
                "shoal_h_sum 1\nshoal_h_count 1\n",
        BUCKETS "shoal_h_bucket{x=\"1\",le=\"+Inf\"} 1\nshoal_h_sum 1\nshoal_h_count 1\n",
    };

    for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
        if (is_fine(wrong[i]))
            fail_msg("this was taken:\n%s", wrong[i]);
    }
}

static void assert_text(const struct buffer *text, const char *expected)
{
    assert_int_equal(text->size, strlen(expected));
    assert_memory_equal(text->data, expected, text->size);
}

static void test_labels_are_escaped(void **)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    const struct exposition_label labels[] = {{"x", "a\"b\\c\nd"}, {"y", ""}};

    exposition_family(&text, "shoal_a_total", EXPOSITION_COUNTER, "Help.");
    exposition_sample(&text, "shoal_a_total", labels, 2, UINT64_MAX, EXPOSITION_NUMBER);
    assert_text(&text, HEAD "shoal_a_total{x=\"a\\\"b\\\\c\\nd\",y=\"\"} 18446744073709551615\n");
    buffer_append_u8(&text, 0);
    assert_true(is_fine((const char *)text.data));
}

static void test_microseconds_are_shown_as_seconds_exactly(void **)
{
    static const struct {
        uint64_t us;
        const char *shown;
    } times[] = {
        {0, "a 0\n"},         {1, "a 0.000001\n"},       {50, "a 0.00005\n"},
        {250000, "a 0.25\n"}, {1000000, "a 1\n"},        {1500000, "a 1.5\n"},
        {30000000, "a 30\n"}, {1000001, "a 1.000001\n"}, {123456789012345, "a 123456789.012345\n"}};

    for (size_t i = 0; i < ARRAY_SIZE(times); i++) {
        CLEANUP(buffer_fini) struct buffer text = {0};

        exposition_sample(&text, "a", NULL, 0, times[i].us, EXPOSITION_MICROSECONDS);
        assert_text(&text, times[i].shown);
    }
}

static void test_a_value_is_counted_in_the_bucket_of_its_upper_bound(void **)
{
    const struct histogram_scale *scales[] = {&histogram_time, &histogram_bytes, &histogram_count};

    for (size_t i = 0; i < ARRAY_SIZE(scales); i++) {
        const struct histogram_scale *scale = scales[i];

        assert_true(scale->count <= HISTOGRAM_BOUNDS_MAX);
        for (unsigned k = 0; k < scale->count; k++) {
            struct histogram histogram = {{0}, 0};

            assert_true(k == 0 || scale->bounds[k] > scale->bounds[k - 1]);
            histogram_add(&histogram, scale, scale->bounds[k]);
            histogram_add(&histogram, scale, scale->bounds[k] + 1);
            assert_int_equal(histogram.buckets[k], 1);
            assert_int_equal(histogram.buckets[k + 1], 1);
            assert_int_equal(histogram.sum, 2 * scale->bounds[k] + 1);
        }
    }
}

static void test_histograms_are_cumulative_and_end_in_all(void **)
{
    static const struct histogram_scale scale = {
        .count = 2, .microseconds = true, .bounds = {1000, 2500000}};
    const struct exposition_label label = {"m", "get"};
    CLEANUP(buffer_fini) struct buffer text = {0};
    struct histogram histogram = {{0}, 0};

    histogram_add(&histogram, &scale, 3);
    histogram_add(&histogram, &scale, 1000);
    histogram_add(&histogram, &scale, 1001);
    histogram_add(&histogram, &scale, 9000000);
    exposition_histogram(&text, "h_seconds", &label, &histogram, &scale);
    exposition_histogram(&text, "h_seconds", NULL, &histogram, &scale);
    assert_text(&text, "h_seconds_bucket{m=\"get\",le=\"0.001\"} 2\n"
                       "h_seconds_bucket{m=\"get\",le=\"2.5\"} 3\n"
                       "h_seconds_bucket{m=\"get\",le=\"+Inf\"} 4\n"
                       "h_seconds_sum{m=\"get\"} 9.002004\n"
                       "h_seconds_count{m=\"get\"} 4\n"
                       "h_seconds_bucket{le=\"0.001\"} 2\n"
                       "h_seconds_bucket{le=\"2.5\"} 3\n"
                       "h_seconds_bucket{le=\"+Inf\"} 4\n"
                       "h_seconds_sum 9.002004\n"
                       "h_seconds_count 4\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_check_takes_what_the_format_allows),
        cmocka_unit_test(test_the_check_refuses_what_is_wrong),
        cmocka_unit_test(test_labels_are_escaped),
        cmocka_unit_test(test_microseconds_are_shown_as_seconds_exactly),
        cmocka_unit_test(test_a_value_is_counted_in_the_bucket_of_its_upper_bound),
        cmocka_unit_test(test_histograms_are_cumulative_and_end_in_all),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

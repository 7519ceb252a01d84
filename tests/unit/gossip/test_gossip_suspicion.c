/* SPDX-License-Identifier: Apache-2.0 */
#include "gossip/suspicion.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void test_logarithm_of_powers_of_ten_is_exact(void **)
{
    assert_int_equal(log10_milli(1), 0);
    assert_int_equal(log10_milli(10), 1000);
    assert_int_equal(log10_milli(100), 2000);
    assert_int_equal(log10_milli(1000), 3000);
    assert_int_equal(log10_milli(2), 301);
    assert_int_equal(log10_milli(99), 1995);
    assert_int_equal(log10_milli(1024), 3010);
}

static void test_logarithm_never_falls(void **)
{
    for (unsigned n = 2; n < 5000; n++)
        assert_true(log10_milli(n) >= log10_milli(n - 1));
}

static void test_timeout_shrinks_from_six_times_to_once_the_minimum(void **)
{
    struct suspicion s;
    uint64_t last_ms;

    suspicion_start(&s, 100, 500, 1000);
    assert_int_equal(suspicion_deadline_ms(&s), 1000 + 24000);
    assert_true(suspicion_accuse(&s, 1));
    assert_int_equal(suspicion_deadline_ms(&s), 1000 + 24000);
    last_ms = suspicion_deadline_ms(&s);
    for (uint32_t accuser = 2; accuser <= 4; accuser++) {
        assert_true(suspicion_accuse(&s, accuser));
        assert_true(suspicion_deadline_ms(&s) < last_ms);
        last_ms = suspicion_deadline_ms(&s);
    }
    assert_int_equal(last_ms, 1000 + 4000);
}

static void test_accuser_counts_once_and_only_while_needed(void **)
{
    struct suspicion s;

    suspicion_start(&s, 100, 500, 0);
    assert_true(suspicion_accuse(&s, 7));
    assert_false(suspicion_accuse(&s, 7));
    for (uint32_t accuser = 1; accuser <= 3; accuser++)
        assert_true(suspicion_accuse(&s, accuser));
    assert_false(suspicion_accuse(&s, 8));
    assert_int_equal(s.accusers_count, 4);
}

static void test_small_clusters_need_no_more_accusers_than_half_of_the_others(void **)
{
    static const struct {
        unsigned members, needed;
    } cases[] = {{1, 0}, {2, 0}, {3, 1}, {4, 1}, {5, 2}, {6, 2}, {7, 3}, {1000, 3}};
    struct suspicion s;

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        suspicion_start(&s, cases[i].members, 500, 0);
        assert_int_equal(s.needed, cases[i].needed);
        assert_int_equal(s.min_ms, cases[i].members < 1000 ? 3000 : 6000);
    }
}

static void test_hearsay_leaves_the_minimum(void **)
{
    struct suspicion s;

    suspicion_start(&s, 100, 500, 50);
    suspicion_hasten(&s);
    assert_int_equal(suspicion_deadline_ms(&s), 4050);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_logarithm_of_powers_of_ten_is_exact),
        cmocka_unit_test(test_logarithm_never_falls),
        cmocka_unit_test(test_timeout_shrinks_from_six_times_to_once_the_minimum),
        cmocka_unit_test(test_accuser_counts_once_and_only_while_needed),
        cmocka_unit_test(test_small_clusters_need_no_more_accusers_than_half_of_the_others),
        cmocka_unit_test(test_hearsay_leaves_the_minimum),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

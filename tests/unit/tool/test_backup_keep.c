/* SPDX-License-Identifier: Apache-2.0 */
#include "deploy/tool/backup/keep.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define MONDAY_2_MARCH_2026 UINT64_C(1772409600000)

/* Backups are 8 hours apart, and the newest is from 12:00 on that Monday. `wanted` has a letter for
 * each, the newest first: k is kept, and a dot is not. The first `incomplete` lack damaged keys. */
static void check(const char *text, unsigned incomplete, const char *wanted)
{
    struct keep_state state = {0};
    struct keep_rules rules;
    char found[32] = "";

    assert_true(keep_parse(text, &rules));
    for (uint64_t i = 0; wanted[i]; i++) {
        const uint64_t ended_ms = MONDAY_2_MARCH_2026 + (12 - 8 * i) * 3600 * 1000;

        found[i] = keep_decide(&rules, &state, ended_ms, i >= incomplete) ? 'k' : '.';
    }
    assert_string_equal(found, wanted);
}

static void test_each_rule_keeps_its_backups(void **state)
{
    (void)state;
    check("3", 0, "kkk.......");
    check("1s", 0, "k.........");
    check("1d", 0, "kkkk......");
    check("hourly=2", 0, "kk........");
    check("daily=3", 0, "k.k..k....");
    check("weekly=2", 0, "k.k.......");
    check("monthly=9", 0, "k....k....");
    check("2, monthly=2,480m", 0, "kk...k....");
}

static void test_the_newest_backup_without_damaged_keys_stays(void **state)
{
    (void)state;
    check("1", 4, "k...k.....");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_rule_keeps_its_backups),
        cmocka_unit_test(test_the_newest_backup_without_damaged_keys_stays),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/dates.h"
#include "proto/tool/backup/keep.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define DAY_MS              UINT64_C(86400000)
#define MONDAY_2_MARCH_2026 UINT64_C(1772409600000)

/* Backups are 8 hours apart, and the newest is from 12:00 on that Monday. `wanted` has a letter for
 * each, the newest first: k is kept, and a dot is not. `incomplete` has a bit for each one that
 * has left out keys because they were damaged. */
static void check(const char *text, unsigned incomplete, const char *wanted)
{
    struct keep_state state = {0};
    struct keep_rules rules;
    char found[32] = "";

    assert_true(keep_parse(text, &rules));
    for (uint64_t i = 0; wanted[i]; i++) {
        const uint64_t ended_ms = MONDAY_2_MARCH_2026 + (12 - 8 * i) * 3600 * 1000;

        found[i] = keep_decide(&rules, &state, ended_ms, !(incomplete >> i & 1)) ? 'k' : '.';
    }
    assert_string_equal(found, wanted);
}

static void test_each_rule_keeps_its_backups(void **)
{
    check("3", 0, "kkk.......");
    check("1s", 0, "k.........");
    check("960min", 0, "kkk.......");
    check("1d", 0, "kkkk......");
    check("hourly=2", 0, "kk........");
    check("daily=3", 0, "k.k..k....");
    check("weekly=2", 0, "k.k.......");
    check("monthly=9", 0, "k....k....");
    check("2, monthly=2,480m", 0, "kk...k....");
}

static void test_the_newest_backup_without_damaged_keys_stays(void **)
{
    check("1", 0xf, "k...k.....");
}

/* The days begin at the first, third and sixth backup. The third and the fourth are incomplete. */
static void test_each_period_keeps_its_last_whole_backup_too(void **)
{
    check("daily=3", 1 << 2 | 1 << 3, "k.k.kk...");
}

static void test_minutes_that_may_be_months_remove_no_old_backup(void **)
{
    const struct keep_state newest = {.newest_ms = MONDAY_2_MARCH_2026};
    const struct {
        const char *text;
        uint64_t days;
        bool refused;
    } cases[] = {{"6m", 14, true},         {"6m", 13, false},   {"90m", 30, true},
                 {"6m,daily=7", 30, true}, {"6min", 30, false}, {"90m,daily=7", 30, false}};

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        struct keep_rules rules;

        assert_true(keep_parse(cases[i].text, &rules));
        assert_int_equal(
            keep_mistakes_months(&rules, &newest, newest.newest_ms - cases[i].days * DAY_MS),
            cases[i].refused);
    }
}

/* Each digit is the day of a backup. In `wanted`, a question mark is DATE_UNKNOWN. */
static void check_dates(const char *days, unsigned today, const char *wanted)
{
    const size_t count = strlen(days);
    uint64_t dates_ms[16];
    char found[16] = "";

    for (size_t i = 0; i < count; i++)
        dates_ms[i] = (uint64_t)(days[i] - '0') * DAY_MS;
    dates_correct(dates_ms, count, today * DAY_MS);
    for (size_t i = 0; i < count; i++)
        found[i] = (char)(dates_ms[i] == DATE_UNKNOWN ? '?' : '0' + dates_ms[i] / DAY_MS);
    assert_string_equal(found, wanted);
}

static void test_a_wrong_date_is_replaced_by_the_next_right_one(void **)
{
    check_dates("12234", 9, "12234");
    check_dates("12834", 9, "12334"); /* the clock was ahead */
    check_dates("34156", 9, "34556"); /* it was behind */
    check_dates("3451", 9, "345?");
    check_dates("1288", 3, "12??"); /* it is still ahead */
    check_dates("567", 1, "567");   /* this machine's clock is behind */
    check_dates("103", 9, "133");   /* a manifest cannot be read */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_minutes_that_may_be_months_remove_no_old_backup),
        cmocka_unit_test(test_a_wrong_date_is_replaced_by_the_next_right_one),
        cmocka_unit_test(test_each_rule_keeps_its_backups),
        cmocka_unit_test(test_the_newest_backup_without_damaged_keys_stays),
        cmocka_unit_test(test_each_period_keeps_its_last_whole_backup_too),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules that the fate of a store keeps, for every combination of the facts. */
#include "node/control/store_fate.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { STANDINGS = KEPT_RETURNING + 1, COMBINATIONS = 16 * STANDINGS * (STATE_SERVED + 1) };

/* The first row that fits gives the fate. Its columns are the standing (Nothing, Damaged, Member,
 * Returning), the state (Missing, Damaged, Emptied, No layout, Served), and then single_replica,
 * outdated, has_records and log_is_known. A dot fits everything. */
static const struct {
    const char *facts;
    enum store_fate fate;
} rows[] = {
    {"D.....", STORE_REFUSE},   {".D....", STORE_REFUSE},    {".M..1.", STORE_REFUSE},
    {".M..0.", STORE_SERVE},    {".N..0.", STORE_SERVE},     {"NE....", STORE_REFUSE},
    {"ME1..1", STORE_CATCH_UP}, {"ME1..0", STORE_REFUSE},    {"ME0...", STORE_SET_ASIDE},
    {"RS....", STORE_RESCUE},   {"R.....", STORE_SET_ASIDE}, {"..01..", STORE_SET_ASIDE},
    {"......", STORE_SERVE},
};

static struct store_facts combination(unsigned number)
{
    return (struct store_facts){.standing = (enum kept_standing)(number / 16 % STANDINGS),
                                .state = (enum state_condition)(number / 16 / STANDINGS),
                                .single_replica = number & 1,
                                .outdated = number & 2,
                                .has_records = number & 4,
                                .log_is_known = number & 8};
}

static bool fits(const char *row, const struct store_facts *facts)
{
    const char columns[] = {"NDMR"[facts->standing],     "MDENS"[facts->state],
                            "01"[facts->single_replica], "01"[facts->outdated],
                            "01"[facts->has_records],    "01"[facts->log_is_known]};

    for (size_t i = 0; i < sizeof(columns); i++) {
        if (row[i] != '.' && row[i] != columns[i])
            return false;
    }
    return true;
}

static void test_every_combination_has_its_fate(void **)
{
    for (unsigned i = 0; i < COMBINATIONS; i++) {
        const struct store_facts facts = combination(i);
        unsigned row = 0;

        while (!fits(rows[row].facts, &facts))
            row++;
        assert_int_equal(store_decide_fate(&facts), rows[row].fate);
    }
}

static void test_replicated_records_are_served_only_if_they_are_known_to_be_recent(void **)
{
    for (unsigned i = 0; i < COMBINATIONS; i++) {
        const struct store_facts facts = combination(i);
        const enum store_fate fate = store_decide_fate(&facts);

        if (!facts.has_records || facts.single_replica ||
            (fate != STORE_SERVE && fate != STORE_CATCH_UP))
            continue;
        assert_true(facts.state == STATE_SERVED || facts.state == STATE_NO_LAYOUT);
        assert_false(facts.outdated);
        assert_int_not_equal(facts.standing, KEPT_RETURNING);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_combination_has_its_fate),
        cmocka_unit_test(test_replicated_records_are_served_only_if_they_are_known_to_be_recent),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

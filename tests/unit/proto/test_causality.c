/* SPDX-License-Identifier: Apache-2.0
 *
 * SEED=n begins at that history, HISTORIES=n does so many; one alone is told step by step. */
#include "tests/unit/support/history.h"

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

enum { HISTORIES = 20000, MUTANT_HISTORIES = 20000 };

static uint64_t environment(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);

    return text ? strtoull(text, NULL, 0) : otherwise;
}

static void test_no_random_history_breaks_causality(void **)
{
    uint64_t seed = environment("SEED", 1);
    uint64_t count = environment("HISTORIES", HISTORIES);

    print_message("%" PRIu64 " histories from SEED=%" PRIu64 "\n", count, seed);
    for (uint64_t end = seed + count; seed != end; seed++) {
        unsigned violations = history_run(seed, MUTANT_NONE, count == 1);

        if (violations)
            print_message("violations %#x: replay with SEED=%" PRIu64 " HISTORIES=1\n", violations,
                          seed);
        assert_int_equal(violations, 0);
    }
}

static const struct planted {
    const char *name;
    unsigned caught_by;
} planted[MUTANT_COUNT] = {
    [MUTANT_ACTOR_SURVIVES_RESTART] = {"actor survives restart", DOT_NAMES_TWO_VALUES},
    [MUTANT_RIGHT_SURVIVES_HANDOFF] = {"right survives hand-off", DOT_NAMES_TWO_VALUES},
    [MUTANT_RIGHT_SURVIVES_FAILED_WRITE] = {"right survives failed write", DOT_NAMES_TWO_VALUES},
    [MUTANT_RIGHT_SURVIVES_STRIP] = {"right survives strip", DOT_NAMES_TWO_VALUES},
    [MUTANT_MERGE_GIVES_RIGHT] = {"merge gives right", DOT_NAMES_TWO_VALUES},
    [MUTANT_EVIDENCE_IGNORED] = {"evidence ignored", DOT_NAMES_TWO_VALUES},
    [MUTANT_PUT_ANSWERS_WHOLE_CLOCK] = {"put answers whole clock",
                                        CONTEXT_CLAIMS_UNSEEN | FALSE_OVERWRITE},
    [MUTANT_BLIND_PUT_REPLACES] = {"blind put replaces", FALSE_OVERWRITE},
    [MUTANT_PARTIAL_STATE_SENT] = {"partial state sent", FALSE_OVERWRITE},
    [MUTANT_CONTEXT_CUT_TO_WHAT_IS_HELD] = {"context cut to what is held", FALSE_CONFLICT},
    [MUTANT_CONTEXT_WITHOUT_MARKS] = {"context without marks", DELETED_IS_BACK},
    [MUTANT_CONTEXT_WITHOUT_DEAD_IDS] = {"context without dead ids", FALSE_CONFLICT},
    [MUTANT_DEAD_IDS_IGNORED] = {"dead ids ignored", DELETED_IS_BACK},
    [MUTANT_TOMBSTONE_IGNORED] = {"tombstone ignored", DELETED_IS_BACK | DIVERGED},
    [MUTANT_JOIN_BY_TIMESTAMP] = {"join by timestamp", FALSE_OVERWRITE | JOIN_BREAKS_ITS_LAWS},
};

static void test_every_checker_has_a_mutant(void **)
{
    unsigned caught = 0;

    for (unsigned mutant = MUTANT_NONE + 1; mutant < MUTANT_COUNT; mutant++) {
        unsigned expected = planted[mutant].caught_by;
        unsigned violations = 0;
        unsigned tried = 0;

        while (tried < MUTANT_HISTORIES && (violations & expected) != expected)
            violations |= history_run(tried++, (enum history_mutant)mutant, false);
        print_message("%s: %#x in %u histories\n", planted[mutant].name, violations, tried);
        assert_int_equal(violations & expected, expected);
        caught |= expected;
    }
    assert_int_equal(caught, VIOLATIONS_ALL);
}

static int setup(void **)
{
    return hash_start();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_random_history_breaks_causality),
        cmocka_unit_test(test_every_checker_has_a_mutant),
    };

    return cmocka_run_group_tests(tests, setup, NULL);
}

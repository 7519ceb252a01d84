/* SPDX-License-Identifier: Apache-2.0
 *
 * The simulator's check of linearizability, against short histories. Each pair differs in one
 * detail: the check must accept the first and reject the second. */
#include "tests/sim/checkers/register_history.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SECOND_US = 1000000, EPOCH = 100 }; /* versions may jump to 101, 201, ... */

/* A request that begins in this second, and by default ends in the same. */
#define OP(second, name, result, ...)                                                              \
    {.begin_us = UINT64_C(second) * SECOND_US,                                                     \
     .method = RPC_REGISTER_##name,                                                                \
     .outcome = HISTORY_##result,                                                                  \
     __VA_ARGS__}
#define PUT(second, written, n) OP(second, PUT, DONE, .version = (written), .value.number = (n))
#define GET(second, shown, n)   OP(second, GET, DONE, .version = (shown), .value.number = (n))
#define ABSENT(second)          GET(second, 0, 0)
#define ADD(second, written, n)                                                                    \
    OP(second, ADD, DONE, .version = (written), .amount = 1, .value.number = (n))
#define CREATE(second, written)                                                                    \
    OP(second, PUT, DONE, .version = (written), .condition = HISTORY_IF_ABSENT)
#define LEASE(second, written) OP(second, PUT, DONE, .version = (written), .ttl_ms = 2500)
#define LOST(second, name, n)  OP(second, name, UNKNOWN, .value.number = (n))

#define OPS(...)                                                                                   \
    (struct history_op[])                                                                          \
    {                                                                                              \
        __VA_ARGS__                                                                                \
    }
#define FITS(...)    assert_true(fits(OPS(__VA_ARGS__), ARRAY_SIZE((OPS(__VA_ARGS__)))))
#define MISFITS(...) assert_false(fits(OPS(__VA_ARGS__), ARRAY_SIZE((OPS(__VA_ARGS__)))))

static bool fits(struct history_op *ops, unsigned count)
{
    const struct history_limits limits = {.until_us = HISTORY_NEVER, .epoch_versions = EPOCH};
    const struct history_op *culprit;

    for (struct history_op *op = ops; op < ops + count; op++) {
        if (op->end_us == 0)
            op->end_us = op->outcome == HISTORY_UNKNOWN ? HISTORY_NEVER : op->begin_us + 1000;
        op->min = INT64_MIN;
        op->max = op->max ? op->max : INT64_MAX;
    }
    return !history_check(&(struct history){.ops = ops, .count = count}, &limits, &culprit);
}

static void test_reads_follow_the_writes_that_have_ended(void **)
{
    FITS(PUT(1, 1, 7), PUT(2, 2, 8), GET(2, 1, 7));
    MISFITS(PUT(1, 1, 7), PUT(2, 2, 8), GET(3, 1, 7));
    FITS(PUT(1, 1, 7), ABSENT(1));
    MISFITS(PUT(1, 1, 7), ABSENT(2));
    FITS(PUT(1, 1, 7), GET(1, 1, 7));
    MISFITS(GET(1, 1, 7), PUT(2, 1, 7));
    MISFITS(PUT(1, 1, 7), GET(1, 1, 8));
}

static void test_versions_grow_and_have_one_write_each(void **)
{
    FITS(PUT(1, 2, 7), PUT(1, 1, 8));
    MISFITS(PUT(1, 2, 7), PUT(2, 1, 8));
    MISFITS(PUT(1, 1, 7), PUT(1, 1, 7));
    FITS(PUT(1, 1, 7), PUT(2, 101, 8));
    MISFITS(PUT(1, 1, 7), PUT(2, 102, 8));
}

static void test_conditions_and_sums(void **)
{
    FITS(CREATE(1, 1), OP(1, DELETE, DONE, .version = 2), CREATE(1, 3));
    MISFITS(CREATE(1, 1), CREATE(1, 2));
    FITS(PUT(1, 1, 7),
         OP(2, PUT, CONFLICT, .version = 1, .condition = HISTORY_IF_MATCH, .match = 0));
    MISFITS(PUT(1, 1, 7),
            OP(2, PUT, CONFLICT, .version = 1, .condition = HISTORY_IF_MATCH, .match = 1));
    FITS(PUT(1, 1, 7), ADD(2, 2, 8));
    MISFITS(PUT(1, 1, 7), ADD(2, 2, 9));
    FITS(PUT(1, 1, 7), OP(2, ADD, CONFLICT, .version = 1, .amount = 2, .max = 8));
    MISFITS(PUT(1, 1, 7), OP(2, ADD, CONFLICT, .version = 1, .amount = 1, .max = 8));
    FITS(PUT(1, 1, 7), OP(2, ADD, NO_SUM, .amount = INT64_MAX));
    MISFITS(PUT(1, 1, 7), OP(2, ADD, NO_SUM, .amount = 1));
}

static void test_an_unanswered_write_happens_later_and_once(void **)
{
    FITS(LOST(1, PUT, 7), PUT(2, 1, 8), GET(9, 2, 7));
    MISFITS(LOST(1, PUT, 7), PUT(2, 1, 8), GET(9, 2, 6));
    MISFITS(LOST(1, PUT, 7), GET(2, 1, 7), PUT(3, 2, 8), GET(9, 3, 7));
    FITS(PUT(1, 1, 7), LOST(2, DELETE, 0), ABSENT(3));
    MISFITS(PUT(1, 1, 7), ABSENT(2), LOST(3, DELETE, 0));
    MISFITS(PUT(1, 1, 7), LOST(2, DELETE, 0), ABSENT(3), PUT(4, 2, 8));
}

static void test_an_expiry_is_on_time_and_final(void **)
{
    FITS(LEASE(1, 1), GET(3, 1, 0), CREATE(4, 2));
    MISFITS(LEASE(1, 1), CREATE(3, 2));
    MISFITS(LEASE(1, 1), GET(4, 1, 0));
#define SLOW_LEASE OP(1, PUT, DONE, .version = 1, .ttl_ms = 3500, .end_us = 9 * SECOND_US)
    FITS(SLOW_LEASE, GET(4, 1, 0), ABSENT(5));
    MISFITS(SLOW_LEASE, GET(4, 1, 0), ABSENT(5), GET(6, 1, 0));
    MISFITS(SLOW_LEASE, GET(4, 1, 0), ABSENT(5), OP(6, TOUCH, DONE, .version = 2));
}

static void test_a_listing_may_miss_a_renewal_only_while_that_is_late(void **)
{
#define UNLISTED(at) OP(at, GET, DONE, .caller = HISTORY_LISTER)
#define SLOW_RENEWAL OP(2, TOUCH, DONE, .version = 2, .end_us = 6 * SECOND_US)
    FITS(LEASE(1, 1), SLOW_RENEWAL, UNLISTED(5));
    MISFITS(LEASE(1, 1), SLOW_RENEWAL, ABSENT(5));
    MISFITS(LEASE(1, 1), SLOW_RENEWAL, UNLISTED(3));
    MISFITS(LEASE(1, 1), SLOW_RENEWAL, UNLISTED(7));
}

static void test_a_later_request_settles_a_failed_write(void **)
{
#define FAILED(applied_s)                                                                          \
    OP(2, PUT, UNKNOWN, .version = 2, .value.number = 8, .applied_us = (applied_s) * SECOND_US)
    FITS(PUT(1, 1, 7), FAILED(5), GET(4, 1, 7), GET(6, 2, 8));
    MISFITS(PUT(1, 1, 7), FAILED(3), GET(4, 1, 7), GET(6, 2, 8));
    FITS(OP(1, DELETE, DONE, .version = 1), FAILED(5), ABSENT(4), GET(6, 2, 8));
    MISFITS(OP(1, DELETE, DONE, .version = 1), FAILED(3), ABSENT(4), GET(6, 2, 8));
}

static void test_an_import_is_above_the_versions_of_its_source(void **)
{
    FITS(OP(1, PUT, DONE, .version = 8, .after_version = 7, .rival_version = 7));
    MISFITS(OP(1, PUT, DONE, .version = 8, .after_version = 7, .rival_version = 8));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_reads_follow_the_writes_that_have_ended),
        cmocka_unit_test(test_versions_grow_and_have_one_write_each),
        cmocka_unit_test(test_conditions_and_sums),
        cmocka_unit_test(test_an_unanswered_write_happens_later_and_once),
        cmocka_unit_test(test_an_expiry_is_on_time_and_final),
        cmocka_unit_test(test_a_listing_may_miss_a_renewal_only_while_that_is_late),
        cmocka_unit_test(test_a_later_request_settles_a_failed_write),
        cmocka_unit_test(test_an_import_is_above_the_versions_of_its_source),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

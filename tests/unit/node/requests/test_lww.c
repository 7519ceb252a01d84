/* SPDX-License-Identifier: Apache-2.0
 *
 * Timestamps of last writes, and the bounds on another machine's clock that they rest on. */
#include "node/requests/lww.h"
#include "proto/wire/remote_clock.h"
#include "tests/unit/proto/object_steps.h"

#define NOW  UINT64_C(1700000000123456)
#define HOUR UINT64_C(3600000000)

static void test_stamps_keep_every_microsecond(void **)
{
    for (uint64_t us = NOW; us < NOW + 2000; us++) {
        assert_int_equal(lww_us_of_stamp(lww_stamp_of_us(us)), us);
        assert_int_equal(lww_stamp_of_us(us) >> 16, us / 1000);
    }
    for (uint64_t stamp = 0; stamp < 1 << 17; stamp++) /* older nodes count in the low bits */
        assert_true(lww_stamp_of_us(lww_us_of_stamp(stamp) + 1) > stamp);
}

static void test_a_timestamp_is_above_the_key_and_the_client(void **)
{
    static const struct {
        struct lww_write write;
        uint64_t expected_us;
    } cases[] = {
        {{NOW, 0, NOW - 1, 0}, NOW},
        {{NOW, 0, NOW + HOUR, 0}, NOW + HOUR + 1},
        {{NOW, 0, 0, NOW + 2000000}, NOW + 2000001},
        {{NOW, 0, 0, NOW + HOUR}, NOW}, /* a wrong clock does not spread to other keys */
        {{NOW, 0, NOW + HOUR, NOW + HOUR + 5}, NOW + HOUR + 6},
        {{NOW, 400000, NOW - 1, 0}, NOW},
        {{NOW, 400000, 0, 0}, NOW - 400000},
        {{NOW, 3000000, NOW - 2990000, 0}, NOW - 2989999}, /* they were sent together */
        {{NOW, 3000000, NOW - 2989999, 0}, 0},
        {{NOW, 3000000, 0, 0}, NOW - 3000000},
        {{NOW, 3000000, NOW - 2900000, 0}, 0},
        {{NOW, 3000000, NOW - 2900000, NOW - 2900000},
         NOW - 2899999}, /* its own client wrote that */
        {{NOW, 3000000, NOW - 1000000, 0}, 0},
        {{NOW, 3000000, NOW + HOUR, 0}, NOW + HOUR + 1},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++)
        assert_int_equal(lww_timestamp_us(&cases[i].write), cases[i].expected_us);
}

/* The writes are sent in bursts of 1,000 at the same time, and each waits longer than the one
 * before it. */
static void test_each_write_of_a_pipeline_replaces_the_one_before_it(void **)
{
    for (uint64_t step_us = 1; step_us <= 10000; step_us *= 10) {
        struct lww_write write = {0};

        for (uint64_t i = 0; i < 5000; i++) {
            const uint64_t before_us = write.key_us;

            write.age_us = 300000 + i * step_us;
            write.now_us = NOW + i / 1000 * 1000 + write.age_us;
            write.key_us = lww_timestamp_us(&write);
            assert_true(write.key_us > before_us);
        }
    }
}

static void test_a_slow_answer_does_not_widen_the_bounds_of_a_clock(void **)
{
    struct remote_clock clock = {0};

    remote_clock_sample(&clock, 5001, 1000, 1002);
    remote_clock_sample(&clock, 6001, 2000, 9000);
    assert_int_equal(remote_clock_earliest(&clock, 10000), 13999);
    assert_int_equal(remote_clock_latest(&clock, 10000), 14003);
    assert_false(remote_clock_due(&clock, 10000));
    remote_clock_sample(&clock, 7000, 20000, 21000); /* it stood still */
    assert_int_equal(remote_clock_earliest(&clock, 22000), 8000);
    assert_true(remote_clock_due(&clock, 22000));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_stamps_keep_every_microsecond),
        cmocka_unit_test(test_a_timestamp_is_above_the_key_and_the_client),
        cmocka_unit_test(test_each_write_of_a_pipeline_replaces_the_one_before_it),
        cmocka_unit_test(test_a_slow_answer_does_not_widen_the_bounds_of_a_clock),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}

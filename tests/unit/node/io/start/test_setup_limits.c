/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/start/setup.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { DEFAULT = 10000 };

static void test_each_loop_gets_the_default_under_the_limit_of_our_unit(void **)
{
    for (unsigned loops = 1; loops <= LOOPS_MAX; loops++) {
        assert_int_equal(
            setup_share_descriptors(1 << 20, DEFAULT, DEFAULT * (loops - 1)).connections,
            DEFAULT * loops);
    }
}

static void test_further_connections_leave_room_for_segments_and_links(void **)
{
    assert_int_equal(setup_share_descriptors(65536, DEFAULT, 6 * DEFAULT).fifth, 11107);
    for (uint64_t limit = 100; limit <= 1 << 20; limit += limit / 16) {
        const struct descriptor_shares one = setup_share_descriptors(limit, DEFAULT, 0);
        const struct descriptor_shares many = setup_share_descriptors(limit, DEFAULT, 15 * DEFAULT);

        assert_int_equal(many.fifth, one.fifth);
        assert_in_range(many.connections, one.connections, limit - 3 * (uint64_t)many.fifth);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_loop_gets_the_default_under_the_limit_of_our_unit),
        cmocka_unit_test(test_further_connections_leave_room_for_segments_and_links),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

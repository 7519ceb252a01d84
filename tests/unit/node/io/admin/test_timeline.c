/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/admin/timeline.h"
#include "proto/msgpack/json.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static json_int_t field(const json_t *intervals, size_t back, const char *name)
{
    return json_integer_value(json_object_get(json_array_get(intervals, back), name));
}

static void test_the_last_intervals_show_only_their_own_requests(void **)
{
    static struct timeline timeline;
    static struct counters counters;
    CLEANUP(buffer_fini) struct buffer packed = {0};
    json_auto_t *intervals = NULL;

    for (uint64_t step = 1; step <= 400; step++) {
        counters.requests[RPC_GET][RPC_OK] += step;
        counters.requests[RPC_PUT][RPC_OVERLOADED] += 2;
        counters.requests[RPC_DELETE][RPC_TIMEOUT]++;
        for (unsigned i = 0; i < 100; i++) {
            histogram_add(&counters.request_us[RPC_GET], &histogram_time,
                          step < 400 ? 59000000
                          : i < 98   ? 70
                                     : 7000);
        }
        timeline_add(&timeline, &counters, 0, 0, step * 2000);
    }
    timeline_pack(&timeline, 800500, &packed);
    intervals = packed_json(buffer_bytes(&packed));
    assert_int_equal(json_array_size(intervals), 150);
    for (size_t back = 0; back < 150; back++) {
        assert_int_equal(field(intervals, back, "age_ms"), 500 + 2000 * back);
        assert_int_equal(field(intervals, back, "gets"), 400 - back);
    }
    assert_int_equal(field(intervals, 0, "writes"), 3);
    assert_int_equal(field(intervals, 0, "errors"), 3);
    assert_int_equal(field(intervals, 0, "timeouts"), 1);
    assert_int_equal(field(intervals, 0, "get_p50_us"), 75);
    assert_int_equal(field(intervals, 0, "get_p99_us"), 7500);
    assert_int_equal(field(intervals, 1, "get_p50_us"), 30000000);
    assert_int_equal(field(intervals, 0, "write_p50_us"), 0);
}

static void test_every_method_counts_once(void **)
{
    static struct timeline timeline;
    static struct counters counters;
    struct timeline_interval interval;
    const uint64_t *of = interval.counts.of;

    timeline_add(&timeline, &counters, 0, 0, 0);
    for (enum rpc_method method = RPC_NO_METHOD; method < RPC_METHOD_END; method++) {
        counters.requests[method][RPC_UNAVAILABLE]++;
        timeline_add(&timeline, &counters, 0, 0, 2000 + method * UINT64_C(2000));
        assert_true(timeline_interval(&timeline, 0, &interval));
        assert_int_equal(of[COUNT_GETS] + of[COUNT_WRITES] + of[COUNT_OTHERS], 1);
        assert_int_equal(of[COUNT_ERRORS], 1);
        assert_int_equal(of[COUNT_UNAVAILABLE], 1);
    }
    counters.requests[RPC_PUT_MANY][RPC_OK]++; /* with these two keys */
    counters.requests[RPC_PUT][RPC_OK] += 2;
    counters.requests[RPC_DROP][RPC_OK]++;
    counters.requests[RPC_SCAN][RPC_OK]++;
    timeline_add(&timeline, &counters, 0, 0, 1000000);
    assert_true(timeline_interval(&timeline, 0, &interval));
    assert_int_equal(of[COUNT_WRITES], 3);
    assert_int_equal(of[COUNT_GETS], 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_last_intervals_show_only_their_own_requests),
        cmocka_unit_test(test_every_method_counts_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

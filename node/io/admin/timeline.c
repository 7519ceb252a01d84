/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/admin/timeline.h"

#include "proto/msgpack/write.h"

void timeline_add(struct timeline *timeline, const struct counters *counters, uint64_t now_ms)
{
    struct timeline_point point = {.at_ms = now_ms};

    for (enum rpc_method method = RPC_HELLO; method < RPC_METHOD_END; method++) {
        struct timeline_requests *requests =
            rpc_method_is(method, RPC_READS_KEY) ? &point.gets : &point.writes;
        const uint64_t *by_code = counters->requests[method];

        if (!rpc_method_is(method, RPC_ON_KEY))
            continue;
        for (unsigned code = 0; code < RPC_ERROR_COUNT; code++) {
            requests->count += by_code[code];
            point.errors += rpc_is_failure(code) ? by_code[code] : 0;
        }
        point.timeouts += by_code[RPC_TIMEOUT];
        point.overloaded += by_code[RPC_OVERLOADED];
        for (unsigned i = 0; i <= histogram_time.count; i++)
            requests->us.buckets[i] += counters->request_us[metrics_data_method(method)].buckets[i];
    }
    timeline->points[timeline->count++ % TIMELINE_POINTS] = point;
}

/* Interpolates within a bucket, as Prometheus does. 0: there was no request. */
static uint64_t percentile(const struct histogram *from, const struct histogram *to,
                           unsigned percent)
{
    uint64_t rank = 0, lower = 0; /* the rank is in hundredths of a request */

    for (unsigned i = 0; i <= histogram_time.count; i++)
        rank += (to->buckets[i] - from->buckets[i]) * percent;
    for (unsigned i = 0; i < histogram_time.count && rank > 0; i++) {
        const uint64_t inside = (to->buckets[i] - from->buckets[i]) * 100;

        if (rank <= inside)
            return lower + (histogram_time.bounds[i] - lower) * rank / inside;
        rank -= inside;
        lower = histogram_time.bounds[i];
    }
    return lower;
}

void timeline_pack(const struct timeline *timeline, uint64_t now_ms, struct buffer *packed)
{
    const uint32_t points = (uint32_t)MIN(timeline->count, (uint64_t)TIMELINE_POINTS);

    pack_array(packed, points > 0 ? points - 1 : 0);
    for (uint32_t back = 1; back < points; back++) {
        const uint64_t at = timeline->count - back;
        const struct timeline_point *from = &timeline->points[(at - 1) % TIMELINE_POINTS];
        const struct timeline_point *to = &timeline->points[at % TIMELINE_POINTS];
        size_t map;

        map = pack_map_begin(packed);
        pack_entry_uint(packed, "age_ms", now_ms - to->at_ms);
        pack_entry_uint(packed, "ms", to->at_ms - from->at_ms);
        pack_entry_uint(packed, "gets", to->gets.count - from->gets.count);
        pack_entry_uint(packed, "writes", to->writes.count - from->writes.count);
        pack_entry_uint(packed, "errors", to->errors - from->errors);
        pack_entry_uint(packed, "timeouts", to->timeouts - from->timeouts);
        pack_entry_uint(packed, "overloaded", to->overloaded - from->overloaded);
        pack_entry_uint(packed, "get_p50_us", percentile(&from->gets.us, &to->gets.us, 50));
        pack_entry_uint(packed, "get_p99_us", percentile(&from->gets.us, &to->gets.us, 99));
        pack_entry_uint(packed, "write_p50_us", percentile(&from->writes.us, &to->writes.us, 50));
        pack_entry_uint(packed, "write_p99_us", percentile(&from->writes.us, &to->writes.us, 99));
        pack_map_end(packed, map);
    }
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/admin/timeline.h"

#include "proto/msgpack/write.h"

/* Adds one method's counters to `of`. An admitted batch is not counted, because each of its keys
 * has been counted as a request, with its own latency. */
static void add_method(const struct counters *counters, enum rpc_method method, uint64_t *of)
{
    const bool writes = rpc_methods[method].role == AUTH_WRITE;
    const bool is_batch = rpc_method_is(method, RPC_BATCH);
    const bool on_registers = rpc_method_is(method, RPC_ON_REGISTER) || rpc_is_transaction(method);
    const uint64_t *by_code = counters->requests[method];
    uint64_t *requests = &of[writes ? COUNT_WRITES : COUNT_GETS];
    uint64_t *of_registers = &of[writes ? COUNT_REGISTER_WRITES : COUNT_REGISTER_GETS];
    uint64_t *buckets = &of[writes ? COUNT_WRITE_US : COUNT_GET_US];

    if (!metrics_is_data(method))
        requests = &of[COUNT_OTHERS];
    for (unsigned code = 0; code < RPC_ERROR_COUNT; code++) {
        *requests += is_batch && code == RPC_OK ? 0 : by_code[code];
        *of_registers += on_registers ? by_code[code] : 0;
        of[COUNT_ERRORS] += rpc_is_failure(code) ? by_code[code] : 0;
    }
    of[COUNT_TIMEOUTS] += by_code[RPC_TIMEOUT];
    of[COUNT_OVERLOADED] += by_code[RPC_OVERLOADED];
    of[COUNT_UNAVAILABLE] += by_code[RPC_UNAVAILABLE] + by_code[RPC_INCOMPLETE];
    for (unsigned i = 0; metrics_is_data(method) && !is_batch && i <= histogram_time.count; i++)
        buckets[i] += counters->request_us[method].buckets[i];
}

void timeline_add(struct timeline *timeline, const struct counters *counters, uint64_t handed_over,
                  uint64_t cpu_us, uint64_t now_ms)
{
    struct timeline_point point = {
        .at_ms = now_ms,
        .totals.of = {[COUNT_MOVED_BYTES] = counters->repair_record_bytes,
                      [COUNT_MOVED_RECORDS] = counters->repair_records + counters->handover_records,
                      [COUNT_MOVE_FAILURES] = counters->repair_failures,
                      [COUNT_HANDED_OVER] = handed_over,
                      [COUNT_CPU_US] = cpu_us,
                      [COUNT_HINTS_DELIVERED] = counters->handed_off,
                      [COUNT_READ_REPAIRS] = counters->repairs,
                      [COUNT_RECORDS_FETCHED] = counters->repair_records}};

    for (enum rpc_method method = RPC_NO_METHOD; method < RPC_METHOD_END; method++)
        add_method(counters, method, point.totals.of);
    timeline->points[timeline->count++ % TIMELINE_POINTS] = point;
}

void timeline_extend_day(struct timeline *day, const struct timeline *timeline)
{
    struct timeline_interval newest;

    assert(timeline->count > 0);
    if (!timeline_interval(day, 0, &newest) || newest.ms >= TIMELINE_DAY_STEP_MS)
        day->count++;
    day->points[(day->count - 1) % TIMELINE_POINTS] =
        timeline->points[(timeline->count - 1) % TIMELINE_POINTS];
}

static unsigned count_intervals(const struct timeline *timeline)
{
    return timeline->count ? (unsigned)MIN(timeline->count, TIMELINE_POINTS) - 1 : 0;
}

bool timeline_interval(const struct timeline *timeline, unsigned back,
                       struct timeline_interval *ret_interval)
{
    const struct timeline_point *from, *to;

    if (back >= count_intervals(timeline))
        return false;
    from = &timeline->points[(timeline->count - back - 2) % TIMELINE_POINTS];
    to = &timeline->points[(timeline->count - back - 1) % TIMELINE_POINTS];
    ret_interval->end_ms = to->at_ms;
    ret_interval->ms = to->at_ms - from->at_ms;
    for (unsigned i = 0; i < TIMELINE_COUNTS; i++)
        ret_interval->counts.of[i] = to->totals.of[i] - from->totals.of[i];
    return true;
}

/* Estimates a percentile of the latency by interpolating within a bucket, as Prometheus does.
 * Returns 0 if there was no request. */
static uint64_t percentile(const uint64_t *buckets, unsigned percent)
{
    uint64_t rank = 0, lower = 0; /* the rank is in hundredths of a request */

    for (unsigned i = 0; i <= histogram_time.count; i++)
        rank += buckets[i] * percent;
    for (unsigned i = 0; i < histogram_time.count && rank > 0; i++) {
        const uint64_t inside = buckets[i] * 100;

        if (rank <= inside)
            return lower + (histogram_time.bounds[i] - lower) * rank / inside;
        rank -= inside;
        lower = histogram_time.bounds[i];
    }
    return lower;
}

void timeline_pack_interval(const struct timeline_interval *interval, uint64_t now_ms,
                            struct buffer *packed)
{
    static const char *const names[] = {"gets",          "writes",        "errors",
                                        "timeouts",      "overloaded",    "moved_bytes",
                                        "moved_records", "move_failures", "handed_over"};
    const uint64_t *of = interval->counts.of;

    static_assert(ARRAY_SIZE(names) == COUNT_GET_US, "a name for each count");
    pack_entry_uint(packed, "age_ms", now_ms - MIN(interval->end_ms, now_ms));
    pack_entry_uint(packed, "ms", interval->ms);
    for (unsigned i = 0; i < ARRAY_SIZE(names); i++)
        pack_entry_uint(packed, names[i], of[i]);
    pack_entry_uint(packed, "unavailable", of[COUNT_UNAVAILABLE]);
    pack_entry_uint(packed, "others", of[COUNT_OTHERS]);
    pack_entry_uint(packed, "cpu_us", of[COUNT_CPU_US]);
    pack_entry_uint(packed, "hints_delivered", of[COUNT_HINTS_DELIVERED]);
    pack_entry_uint(packed, "read_repairs", of[COUNT_READ_REPAIRS]);
    pack_entry_uint(packed, "records_fetched", of[COUNT_RECORDS_FETCHED]);
    pack_entry_uint(packed, "register_gets", of[COUNT_REGISTER_GETS]);
    pack_entry_uint(packed, "register_writes", of[COUNT_REGISTER_WRITES]);
    pack_entry_uint(packed, "get_p50_us", percentile(&of[COUNT_GET_US], 50));
    pack_entry_uint(packed, "get_p99_us", percentile(&of[COUNT_GET_US], 99));
    pack_entry_uint(packed, "write_p50_us", percentile(&of[COUNT_WRITE_US], 50));
    pack_entry_uint(packed, "write_p99_us", percentile(&of[COUNT_WRITE_US], 99));
}

void timeline_pack(const struct timeline *timeline, uint64_t now_ms, struct buffer *packed)
{
    struct timeline_interval interval;

    pack_array(packed, count_intervals(timeline));
    for (unsigned back = 0; timeline_interval(timeline, back, &interval); back++) {
        const size_t map = pack_map_begin(packed);

        timeline_pack_interval(&interval, now_ms, packed);
        pack_map_end(packed, map);
    }
}

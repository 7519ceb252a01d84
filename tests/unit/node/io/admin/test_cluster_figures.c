/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/admin/cluster_figures.h"
#include "proto/msgpack/json.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { NOW_MS = 1000000, STEPS = 20 };

/* A member that served `gets` of `us` each in every interval. Its clock shows 41 s at NOW_MS. */
static void encode(unsigned gets, uint64_t us, struct buffer *bytes)
{
    static struct figures figures;
    static struct metrics metrics;

    memset(&figures, 0, sizeof(figures));
    memset(&metrics, 0, sizeof(metrics));
    for (uint64_t step = 0; step <= STEPS; step++) {
        figures_add(&figures, &metrics, &(struct figures_host){0}, 1000 + step * TIMELINE_STEP_MS);
        metrics.counters.requests[RPC_GET][RPC_OK] += gets;
        for (unsigned i = 0; i < gets; i++)
            histogram_add(&metrics.counters.request_us[RPC_GET], &histogram_time, us);
    }
    figures_encode(&figures, bytes);
}

static void gather(uint64_t id, uint64_t ago_ms, struct bytes bytes, struct buffer *gathered)
{
    buffer_append_u64(gathered, id);
    buffer_append_u64(gathered, NOW_MS - ago_ms - 41000);
    buffer_append_u32(gathered, (uint32_t)bytes.size);
    buffer_append(gathered, bytes.data, bytes.size);
}

static json_t *shown(struct cluster_figures *cluster, const struct buffer *gathered,
                     uint64_t now_ms)
{
    CLEANUP(buffer_fini) struct buffer packed = {0};

    cluster_figures_take(cluster, buffer_bytes(gathered), now_ms);
    cluster_figures_pack(cluster, now_ms, &packed);
    return packed_json(buffer_bytes(&packed));
}

static json_int_t field(const json_t *object, const char *name)
{
    assert_non_null(json_object_get(object, name));
    return json_integer_value(json_object_get(object, name));
}

static void test_rates_and_histograms_add_up_until_they_are_old(void **)
{
    static struct cluster_figures cluster;
    CLEANUP(buffer_fini) struct buffer fast = {0}, slow = {0}, gathered = {0};
    json_auto_t *old = NULL;

    encode(980, 70, &fast);
    encode(20, 7000, &slow);
    gather(1, 0, buffer_bytes(&fast), &gathered);
    gather(2, 700, buffer_bytes(&slow), &gathered);
    for (unsigned round = 0; round < 2; round++) { /* the same figures count once */
        json_auto_t *sum = shown(&cluster, &gathered, NOW_MS);
        const json_t *recent = json_object_get(sum, "recent");
        const json_t *slot = json_array_get(json_object_get(sum, "history"), 3);

        assert_int_equal(field(recent, "nodes"), 2);
        assert_int_equal(field(recent, "gets") * 1000 / field(recent, "ms"), 500);
        assert_int_equal(field(recent, "get_p50_us"), 75);
        assert_int_equal(field(recent, "get_p99_us"), 7500);
        assert_int_equal(field(slot, "gets"), 1000);
        assert_int_equal(field(slot, "nodes"), 2);
    }
    old = shown(&cluster, &gathered, NOW_MS + FIGURES_OLD_MS);
    assert_int_equal(field(json_object_get(old, "recent"), "nodes"), 0);
}

static void test_cut_figures_add_no_request(void **)
{
    static struct cluster_figures cluster;
    CLEANUP(buffer_fini) struct buffer bytes = {0};

    encode(1000, 70, &bytes);
    for (size_t size = 0; size < bytes.size; size++) {
        CLEANUP(buffer_fini) struct buffer gathered = {0};
        json_auto_t *sum = NULL;
        const json_t *recent;

        memset(&cluster, 0, sizeof(cluster));
        gather(1, 0, bytes_of(bytes.data, size), &gathered);
        sum = shown(&cluster, &gathered, NOW_MS);
        recent = json_object_get(sum, "recent");
        assert_int_equal(field(recent, "gets") * 1000 / field(recent, "ms"),
                         500 * field(recent, "nodes"));
    }
}

/* Two members have run for 30 hours, longer than this machine. Each serves 5 gets a second with a
 * quarter of a core. The dashboard is open for the last hour. */
static void test_a_day_has_the_rates_of_all_members(void **)
{
    enum { HOUR_MS = 3600000, EVERY_MS = 50000, BOOT_MS = 28 * HOUR_MS };
    static struct cluster_figures cluster;
    static struct figures figures;
    static struct metrics metrics;
    json_auto_t *sum = NULL;
    const json_t *day, *interval;
    size_t back;

    for (uint64_t ms = 1000; ms < 30 * HOUR_MS; ms += EVERY_MS) {
        CLEANUP(buffer_fini) struct buffer bytes = {0}, gathered = {0};

        metrics.counters.requests[RPC_GET][RPC_OK] = ms / 200;
        figures_add(&figures, &metrics, &(struct figures_host){.cpu_us = ms * 250}, ms);
        if (ms < 29 * HOUR_MS)
            continue;
        figures_encode(&figures, &bytes);
        for (uint64_t id = 1; id <= 2; id++) {
            buffer_append_u64(&gathered, id);
            buffer_append_u64(&gathered, -(uint64_t)BOOT_MS);
            buffer_append_u32(&gathered, (uint32_t)bytes.size);
            buffer_append(&gathered, bytes.data, bytes.size);
        }
        json_decref(sum);
        sum = shown(&cluster, &gathered, ms - BOOT_MS);
    }
    day = json_object_get(sum, "day");
    json_array_foreach(day, back, interval)
    {
        assert_in_range(field(interval, "gets") * 100000 / field(interval, "ms"), 998, 1002);
        assert_in_range(field(interval, "cpu_us") / field(interval, "ms"), 499, 501);
    }
    assert_true(back >= 144);
    assert_true(field(json_array_get(day, back - 1), "age_ms") >= 24 * HOUR_MS);
}

/* Member 1 has served one get a second for ten minutes. Member 2 sends the same figures without
 * their last part. */
static void test_levels_cover_five_minutes_and_count_only_if_whole(void **)
{
    static struct cluster_figures cluster;
    static struct figures figures;
    static struct metrics metrics;
    CLEANUP(buffer_fini) struct buffer bytes = {0}, gathered = {0};
    json_auto_t *sum = NULL;
    const json_t *row;
    size_t levels_size;

    for (uint64_t ms = 1000; ms <= 611000; ms += TIMELINE_STEP_MS) {
        metrics.counters.levels.of[1][LEVEL_READS] = ms / 1000;
        figures_add(&figures, &metrics, &(struct figures_host){0}, ms);
    }
    figures_encode(&figures, &bytes);
    levels_size = 2 + LEVEL_ROWS + 2; /* The one count that is not 0 takes two bytes. */
    gather(1, 0, buffer_bytes(&bytes), &gathered);
    gather(2, 0, bytes_of(bytes.data, bytes.size - levels_size), &gathered);
    sum = shown(&cluster, &gathered, NOW_MS);
    row = json_array_get(json_object_get(sum, "levels"), 1);
    assert_string_equal(json_string_value(json_object_get(row, "level")), "2");
    assert_int_equal(field(row, "reads"), 310);
    assert_int_equal(field(json_object_get(sum, "recent"), "nodes"), 2);
}

/* Gathers the figures of a member that has served one get and two writes of registers every second
 * since its start. */
static void gather_registers(uint64_t id, uint64_t uptime_ms, uint64_t started_ms,
                             struct buffer *gathered)
{
    static struct figures figures;
    static struct metrics metrics;
    CLEANUP(buffer_fini) struct buffer bytes = {0};

    memset(&figures, 0, sizeof(figures));
    for (uint64_t ms = 0; ms <= uptime_ms; ms += 5000) { /* so it keeps more than five minutes */
        metrics.counters.requests[RPC_REGISTER_GET][RPC_OK] = ms / 1000;
        metrics.counters.requests[RPC_REGISTER_PUT][RPC_OK] = ms / 500;
        figures_add(&figures, &metrics, &(struct figures_host){0}, started_ms + ms);
    }
    figures_encode(&figures, &bytes);
    buffer_append_u64(gathered, id);
    buffer_append_u64(gathered, NOW_MS - started_ms - uptime_ms);
    buffer_append_u32(gathered, (uint32_t)bytes.size);
    buffer_append(gathered, bytes.data, bytes.size);
}

static void assert_register_seconds(const json_t *sum, json_int_t seconds)
{
    const json_t *row = json_array_get(json_object_get(sum, "levels"), LEVEL_ROWS);

    assert_string_equal(json_string_value(json_object_get(row, "level")), "registers");
    assert_int_equal(field(row, "reads"), seconds);
    assert_int_equal(field(row, "writes"), 2 * seconds);
}

static void test_registers_count_for_the_same_nodes_and_time_as_levels(void **)
{
    static struct cluster_figures cluster;
    CLEANUP(buffer_fini) struct buffer both = {0}, alone = {0}, restarted = {0};
    json_auto_t *of_both = NULL, *of_one = NULL, *after_restart = NULL;

    gather_registers(1, 600000, 1000, &both);
    gather_registers(2, 100000, 1000, &both);
    of_both = shown(&cluster, &both, NOW_MS);
    assert_register_seconds(of_both, 300 + 100);

    gather_registers(1, 600000, 1000, &alone);
    of_one = shown(&cluster, &alone, NOW_MS);
    assert_register_seconds(of_one, 300);

    gather_registers(1, 600000, 1000, &restarted);
    gather_registers(2, 10000, 200000, &restarted);
    after_restart = shown(&cluster, &restarted, NOW_MS);
    assert_register_seconds(after_restart, 300 + 10);
    assert_int_equal(
        field(json_array_get(json_object_get(after_restart, "figures"), 1), "uptime_ms"), 10000);
}

static void test_the_gauges_keep_the_positions_that_they_have_in_0_15(void **)
{
    assert_int_equal(GAUGE_MEMORY_MAX, 4);
    assert_int_equal(GAUGE_LAYOUT_VERSION, 15);
    assert_int_equal(GAUGE_LINKS, 16);
    assert_int_equal(GAUGE_INDEXES_BUILDING, 58);
}

static void test_work_stands_still_until_a_record_moves(void **)
{
    static struct figures figures;
    static struct metrics metrics;

    metrics.repair.of[REPORT_UNCOPIED] = 5;
    figures_add(&figures, &metrics, &(struct figures_host){0}, 1000);
    figures_add(&figures, &metrics, &(struct figures_host){0}, 9000);
    assert_int_equal(figures.gauges[GAUGE_MOVE_STILL_MS], 8000);
    assert_int_equal(figures.gauges[GAUGE_HINTS_STILL_MS], 0);
    metrics.counters.repair_records++;
    figures_add(&figures, &metrics, &(struct figures_host){0}, 11000);
    assert_int_equal(figures.gauges[GAUGE_MOVE_STILL_MS], 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rates_and_histograms_add_up_until_they_are_old),
        cmocka_unit_test(test_cut_figures_add_no_request),
        cmocka_unit_test(test_a_day_has_the_rates_of_all_members),
        cmocka_unit_test(test_levels_cover_five_minutes_and_count_only_if_whole),
        cmocka_unit_test(test_registers_count_for_the_same_nodes_and_time_as_levels),
        cmocka_unit_test(test_the_gauges_keep_the_positions_that_they_have_in_0_15),
        cmocka_unit_test(test_work_stands_still_until_a_record_moves),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

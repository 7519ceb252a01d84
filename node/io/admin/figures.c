/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/admin/figures.h"

#include "proto/base/bits.h"
#include "proto/base/varint.h"

enum { FORMAT = 1, LIST_FIELDS_MAX = 64 };

static_assert((int)TIMELINE_COUNTS <= LIST_FIELDS_MAX && (int)FIGURES_GAUGES <= LIST_FIELDS_MAX,
              "a list has a bit for each");

/* Returns how long a job has made no progress, which means that work is `left` and neither that
 * number nor `done` has changed. */
static uint64_t still_ms(struct figures_job *job, uint64_t left, uint64_t done, uint64_t now_ms)
{
    if (left == 0 || left != job->left || done != job->done)
        *job = (struct figures_job){.left = left, .done = done, .changed_ms = now_ms};
    return now_ms - job->changed_ms;
}

static uint64_t deliverable_hints(const struct metrics *metrics)
{
    uint64_t hints = 0;

    for (unsigned i = 0; i < metrics->peer_count; i++)
        hints += metrics->peers[i].routed_around ? 0 : metrics->peers[i].hints;
    return hints;
}

static void set_link(uint64_t *gauges, const struct metrics *metrics, unsigned region)
{
    const struct region_link *link = &metrics->load.region_links[region];

    gauges[LINK_MEMBERS_UP] = metrics->regions[region].members_up;
    gauges[LINK_ROUND_TRIP_MS] = link->round_trip_ms;
    gauges[LINK_SENT_BYTES_PER_S] = link->sent_bytes_per_s;
    gauges[LINK_FETCHED_BYTES_PER_S] = link->fetched_bytes_per_s;
    gauges[LINK_QUEUE_MS] = link->queue_ms;
    gauges[LINK_LAG_MS] = metrics->load.region_lag_ms[region];
    gauges[LINK_LAG_UNKNOWN] = metrics->load.region_lag_unknown >> region & 1;
}

static void add_levels(struct figures *figures, const struct level_counts *totals, uint64_t now_ms)
{
    const size_t kept = ARRAY_SIZE(figures->past_levels);
    const struct level_counts *oldest;

    while (figures->level_steps < (now_ms - figures->started_ms) / FIGURES_LEVELS_STEP_MS)
        figures->past_levels[++figures->level_steps % kept] = *totals;
    oldest = &figures->past_levels[(figures->level_steps + 1) % kept];
    for (unsigned row = 0; row < LEVEL_ROWS; row++) {
        for (unsigned i = 0; i < LEVEL_COUNTS; i++)
            figures->levels.of[row][i] = totals->of[row][i] - oldest->of[row][i];
    }
}

void figures_add(struct figures *figures, const struct metrics *metrics,
                 const struct figures_host *host, uint64_t now_ms)
{
    const struct counters *counters = &metrics->counters;
    const struct loop_status *load = &metrics->load;
    const uint64_t *report = metrics->repair.of;
    const uint64_t handover_keys = report[REPORT_HANDOVER_KEYS];
    const uint64_t gauges[FIGURES_GAUGES] = {
        [GAUGE_KEYS] = load->keys,
        [GAUGE_DISK_BYTES] = host->disk_bytes,
        [GAUGE_DISK_FREE_BYTES] = host->disk_free_bytes,
        [GAUGE_MEMORY_BYTES] = load->memory_bytes,
        [GAUGE_MEMORY_MAX] = load->memory_max,
        [GAUGE_MOVE_STILL_MS] = still_ms(
            &figures->move, report[REPORT_BEHIND] + report[REPORT_UNCOPIED] + handover_keys,
            counters->repair_records + counters->handover_records, now_ms),
        [GAUGE_HINTS_STILL_MS] =
            still_ms(&figures->hints, deliverable_hints(metrics), counters->handed_off, now_ms),
        [GAUGE_LAYOUT_VERSION] = metrics->layout_version,
        [GAUGE_INDEXES_BUILDING] = load->secondary_building,
        [GAUGE_INDEXES_MEMORY_FULL] = load->secondary_dropped};

    memcpy(figures->gauges, gauges, sizeof(gauges));
    for (unsigned i = 0; i < metrics->region_count; i++)
        set_link(&figures->gauges[GAUGE_LINKS + i * FIGURES_LINK_GAUGES], metrics, i);
    if (figures->timeline.count == 0)
        figures->started_ms = now_ms;
    figures->handed_over += figures->handover_keys - MIN(handover_keys, figures->handover_keys);
    figures->handover_keys = handover_keys;
    timeline_add(&figures->timeline, counters, figures->handed_over, host->cpu_us, now_ms);
    timeline_extend_day(&figures->day, &figures->timeline);
    add_levels(figures, &counters->levels, now_ms);
}

static void append_list(struct buffer *buffer, const uint64_t *fields, unsigned count)
{
    uint64_t mask = 0;

    for (unsigned i = 0; i < count; i++)
        mask |= (uint64_t)(fields[i] != 0) << i;
    buffer_append_varint(buffer, mask);
    BITS_FOR_EACH (i, mask)
        buffer_append_varint(buffer, fields[i]);
}

static void append_intervals(struct buffer *buffer, const struct timeline *timeline)
{
    struct timeline_interval interval;

    for (unsigned back = 0; timeline_interval(timeline, back, &interval); back++) {
        buffer_append_varint(buffer, MAX(interval.ms, UINT64_C(1)));
        append_list(buffer, interval.counts.of, TIMELINE_COUNTS);
    }
}

void figures_encode(const struct figures *figures, struct buffer *buffer)
{
    struct timeline_interval interval;

    if (!timeline_interval(&figures->timeline, 0, &interval))
        return;
    buffer_append_u8(buffer, FORMAT);
    buffer_append_sized_text(buffer, figures->admin);
    buffer_append_varint(buffer, figures->started_ms);
    buffer_append_varint(buffer, interval.end_ms);
    append_list(buffer, figures->gauges, FIGURES_GAUGES);
    append_intervals(buffer, &figures->timeline);
    buffer_append_varint(buffer, 0);
    buffer_append_sized_text(buffer, "");
    append_intervals(buffer, &figures->day);
    buffer_append_varint(buffer, 0);
    buffer_append_varint(buffer, LEVEL_ROWS);
    for (unsigned row = 0; row < LEVEL_ROWS; row++)
        append_list(buffer, figures->levels.of[row], LEVEL_COUNTS);
}

static void read_list(struct reader *reader, uint64_t *ret_fields, unsigned count)
{
    uint64_t fields[LIST_FIELDS_MAX] = {0};

    BITS_FOR_EACH (i, reader_varint(reader))
        fields[i] = reader_varint(reader);
    memcpy(ret_fields, fields, count * sizeof(*fields));
}

bool figures_decode(struct bytes bytes, struct figures_head *ret_head,
                    struct figures_reader *ret_reader)
{
    struct reader reader = {.rest = bytes};

    if (reader_u8(&reader) != FORMAT)
        return false;
    reader_sized_text(&reader, ret_head->admin, sizeof(ret_head->admin) - 1);
    ret_head->started_ms = reader_varint(&reader);
    ret_head->end_ms = reader_varint(&reader);
    read_list(&reader, ret_head->gauges, FIGURES_GAUGES);
    *ret_reader = (struct figures_reader){.bytes = reader, .end_ms = ret_head->end_ms};
    return !reader.failed;
}

bool figures_next(struct figures_reader *reader, struct timeline_interval *ret_interval)
{
    ret_interval->end_ms = reader->end_ms;
    ret_interval->ms = reader_varint(&reader->bytes);
    read_list(&reader->bytes, ret_interval->counts.of, TIMELINE_COUNTS);
    if (reader->bytes.failed || ret_interval->ms == 0 || ret_interval->ms > reader->end_ms)
        return false;
    reader->end_ms -= ret_interval->ms;
    return true;
}

static void skip_intervals(struct reader *reader)
{
    uint64_t skipped;

    while (reader_varint(reader) != 0)
        read_list(reader, &skipped, 1);
}

void figures_decode_day(struct figures_reader reader, struct figures_reader *ret_day)
{
    skip_intervals(&reader.bytes);
    (void)reader_bytes(&reader.bytes, reader_u8(&reader.bytes)); /* the unused text */
    *ret_day = reader;
}

void figures_decode_levels(struct figures_reader day, struct level_counts *ret_levels)
{
    struct level_counts levels = {0};
    uint64_t rows;

    skip_intervals(&day.bytes);
    rows = reader_varint(&day.bytes);
    for (unsigned row = 0; row < MIN(rows, LEVEL_ROWS); row++)
        read_list(&day.bytes, levels.of[row], LEVEL_COUNTS);
    *ret_levels = day.bytes.failed ? (struct level_counts){0} : levels;
}

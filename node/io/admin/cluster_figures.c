/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/admin/cluster_figures.h"

#include "proto/base/memory.h"
#include "proto/msgpack/write.h"

enum {
    KEPT_STEPS = TIMELINE_POINTS - 1,
    /* Added to the times of the day's slots, which may lie before this machine's boot. */
    DAY_SHIFT_MS = KEPT_STEPS * TIMELINE_DAY_STEP_MS,
    /* The newest slot of the day is hidden until it is this long. In a shorter one, the members
     * whose figures come late would appear as a dip. */
    SETTLED_MS = 60000,
};

/* When all entries are taken, the member with the oldest figures is forgotten. */
static struct known_member *entry_for(struct cluster_figures *cluster, uint64_t id)
{
    struct known_member *entry = &cluster->members[0];

    for (unsigned i = 0; i < cluster->count; i++) {
        if (cluster->members[i].id == id)
            return &cluster->members[i];
        if (cluster->members[i].recent.end_ms < entry->recent.end_ms)
            entry = &cluster->members[i];
    }
    if (cluster->count < ARRAY_SIZE(cluster->members))
        entry = &cluster->members[cluster->count++];
    *entry = (struct known_member){.id = id};
    return entry;
}

/* Of `count` events that are spread evenly over `ms`, returns how many fall into `last_ms`, rounded
 * up. */
static uint64_t share(uint64_t count, uint64_t last_ms, uint64_t ms)
{
    return count / ms * last_ms + (count % ms * last_ms + ms - 1) / ms;
}

/* Divides the interval's counts among the slots that it overlaps, so that rounding loses no
 * request. `end_ms` is the interval's end on this node's clock. */
static void spread_over_slots(struct figures_slots *slots, uint64_t step_ms,
                              const struct timeline_interval *interval, uint64_t end_ms,
                              uint64_t now_ms)
{
    const uint64_t oldest_ms = now_ms - MIN(now_ms, KEPT_STEPS * step_ms);
    const uint64_t begin_ms = MAX(end_ms - MIN(interval->ms, end_ms), oldest_ms);

    for (uint64_t to_ms = end_ms; to_ms > begin_ms;) {
        const uint64_t number = (to_ms - 1) / step_ms;
        const uint64_t from_ms = MAX(number * step_ms, begin_ms);
        struct figures_slot *slot = &slots->at[number % TIMELINE_POINTS];

        if (slot->number != number || slot->covered_ms == 0)
            *slot = (struct figures_slot){.number = number, .from_ms = from_ms};
        slot->covered_ms += to_ms - from_ms;
        slot->from_ms = MIN(slot->from_ms, from_ms);
        slot->to_ms = MAX(slot->to_ms, to_ms);
        for (unsigned i = 0; i < TIMELINE_COUNTS; i++) {
            slot->counts.of[i] += share(interval->counts.of[i], end_ms - from_ms, interval->ms) -
                                  share(interval->counts.of[i], end_ms - to_ms, interval->ms);
        }
        to_ms = from_ms;
    }
}

/* Adds the member's finished intervals to the day's slots. `end_ms` is the end of its figures on
 * this node's clock. If the member has restarted, the unfinished interval of its previous run is
 * added too, because it will not grow any more. */
static void take_day(struct cluster_figures *cluster, struct known_member *member,
                     const struct figures_head *head, struct figures_reader reader, uint64_t end_ms,
                     uint64_t now_ms)
{
    struct timeline_interval interval;
    uint64_t taken_ms = member->day_taken_ms;

    if (member->head.started_ms != head->started_ms) {
        spread_over_slots(&cluster->day, TIMELINE_DAY_STEP_MS, &member->growing,
                          member->growing.end_ms, now_ms + DAY_SHIFT_MS);
        taken_ms = 0;
    }
    figures_decode_day(reader, &reader);
    figures_decode_levels(reader, &member->levels);
    if (!figures_next(&reader, &member->growing))
        member->growing.ms = 0;
    member->growing.end_ms = end_ms + DAY_SHIFT_MS;
    member->day_taken_ms = reader.end_ms;
    for (unsigned back = 1; back < TIMELINE_POINTS && figures_next(&reader, &interval); back++) {
        const uint64_t earlier_ms = head->end_ms - interval.end_ms;

        if (interval.end_ms <= taken_ms || earlier_ms >= member->growing.end_ms)
            break;
        spread_over_slots(&cluster->day, TIMELINE_DAY_STEP_MS, &interval,
                          member->growing.end_ms - earlier_ms, now_ms + DAY_SHIFT_MS);
    }
}

/* Requests for registers have no level. Their counts come from the member's own intervals, so that
 * they cover about the same time as its levels, and leave the sum together with those. */
static void take_registers(struct known_member *member, struct figures_reader reader)
{
    const uint64_t begin_ms =
        reader.end_ms - MIN(reader.end_ms, (uint64_t)KEPT_STEPS * TIMELINE_STEP_MS);
    struct timeline_interval interval;

    memset(member->registers, 0, sizeof(member->registers));
    while (figures_next(&reader, &interval) && interval.end_ms > begin_ms) {
        member->registers[LEVEL_READS] += interval.counts.of[COUNT_REGISTER_GETS];
        member->registers[LEVEL_WRITES] += interval.counts.of[COUNT_REGISTER_WRITES];
    }
}

static void take_member(struct cluster_figures *cluster, uint64_t id, uint64_t clock_offset_ms,
                        struct bytes bytes, uint64_t now_ms)
{
    struct timeline_interval interval, recent = {0};
    struct figures_reader reader;
    struct figures_head head;
    struct known_member *member;
    uint64_t taken_ms; /* the slots have its intervals up to this time of its own clock */

    if (!figures_decode(bytes, &head, &reader))
        return;
    member = entry_for(cluster, id);
    member->answers = true;
    taken_ms = member->head.started_ms == head.started_ms ? member->head.end_ms : 0;
    if (head.end_ms <= taken_ms)
        return;
    recent.end_ms = MIN(head.end_ms + clock_offset_ms, now_ms);
    take_day(cluster, member, &head, reader, recent.end_ms, now_ms);
    take_registers(member, reader);
    for (unsigned back = 0; back < TIMELINE_POINTS && figures_next(&reader, &interval); back++) {
        const uint64_t earlier_ms = head.end_ms - interval.end_ms;

        if (interval.end_ms > taken_ms && earlier_ms < recent.end_ms)
            spread_over_slots(&cluster->minutes, TIMELINE_STEP_MS, &interval,
                              recent.end_ms - earlier_ms, now_ms);
        if (recent.ms + TIMELINE_STEP_MS / 2 < FIGURES_RECENT_MS) {
            recent.ms += interval.ms;
            for (unsigned i = 0; i < TIMELINE_COUNTS; i++)
                recent.counts.of[i] += interval.counts.of[i];
        } else if (interval.end_ms <= taken_ms) {
            break;
        }
    }
    member->head = head;
    member->recent = recent;
}

void cluster_figures_take(struct cluster_figures *cluster, struct bytes gathered, uint64_t now_ms)
{
    struct reader reader = {.rest = gathered};

    cluster->gathering = !cluster->taken_ms || now_ms >= cluster->taken_ms + FIGURES_OLD_MS;
    cluster->taken_ms = now_ms;
    for (unsigned i = 0; i < cluster->count; i++)
        cluster->members[i].answers = false;
    while (reader.rest.size > 0) {
        const uint64_t id = reader_u64(&reader), clock_offset_ms = reader_u64(&reader);

        take_member(cluster, id, clock_offset_ms, reader_bytes(&reader, reader_u32(&reader)),
                    now_ms);
        assert(!reader.failed);
    }
}

static bool is_present(const struct known_member *member, uint64_t now_ms)
{
    return member->answers && member->recent.ms > 0 &&
           now_ms < member->recent.end_ms + FIGURES_OLD_MS;
}

static void pack_links(const uint64_t *gauges, struct buffer *packed)
{
    static const char *const names[] = {"members_up",          "round_trip_ms", "sent_bytes_per_s",
                                        "fetched_bytes_per_s", "queue_ms",      "lag_ms",
                                        "lag_unknown"};

    static_assert(ARRAY_SIZE(names) == FIGURES_LINK_GAUGES, "a name for each gauge");
    pack_entry_array(packed, "links", REGIONS_MAX);
    for (unsigned region = 0; region < REGIONS_MAX; region++) {
        pack_map(packed, FIGURES_LINK_GAUGES);
        for (unsigned i = 0; i < FIGURES_LINK_GAUGES; i++)
            pack_entry_uint(packed, names[i], *gauges++);
    }
}

static void pack_member(const struct known_member *member, uint64_t now_ms, struct buffer *packed)
{
    static const char *const names[] = {[GAUGE_KEYS] = "keys",
                                        [GAUGE_DISK_BYTES] = "disk_bytes",
                                        [GAUGE_DISK_FREE_BYTES] = "disk_free_bytes",
                                        [GAUGE_MEMORY_BYTES] = "memory_bytes",
                                        [GAUGE_MEMORY_MAX] = "memory_max",
                                        [GAUGE_LAYOUT_VERSION] = "layout_version",
                                        [GAUGE_INDEXES_BUILDING] = "indexes_building",
                                        [GAUGE_INDEXES_MEMORY_FULL] = "indexes_memory_full"};
    size_t map;

    map = pack_map_begin(packed);
    timeline_pack_interval(&member->recent, now_ms, packed);
    pack_entry_uint(packed, "id", member->id);
    pack_entry_bool(packed, "present", is_present(member, now_ms));
    pack_entry_str(packed, "admin", member->head.admin);
    pack_entry_uint(packed, "uptime_ms", member->head.end_ms - member->head.started_ms);
    for (unsigned i = 0; i < ARRAY_SIZE(names); i++) {
        if (names[i]) {
            pack_entry_uint(packed, names[i], member->head.gauges[i]);
        }
    }
    pack_links(&member->head.gauges[GAUGE_LINKS], packed);
    pack_map_end(packed, map);
}

/* The present members' intervals differ in length, so each is scaled to the same long one. That
 * keeps the rates, and a member's weight in the percentiles. */
static void pack_recent(const struct cluster_figures *cluster, uint64_t now_ms,
                        struct buffer *packed)
{
    struct timeline_interval sum = {.end_ms = now_ms, .ms = UINT64_C(100) * FIGURES_RECENT_MS};
    unsigned nodes = 0;
    size_t map;

    for (unsigned i = 0; i < cluster->count; i++) {
        const struct timeline_interval *recent = &cluster->members[i].recent;

        if (!is_present(&cluster->members[i], now_ms))
            continue;
        nodes++;
        for (unsigned k = 0; k < TIMELINE_COUNTS; k++)
            sum.counts.of[k] += share(recent->counts.of[k], sum.ms, recent->ms);
    }
    map = pack_map_begin(packed);
    timeline_pack_interval(&sum, now_ms, packed);
    pack_entry_uint(packed, "nodes", nodes);
    pack_map_end(packed, map);
}

/* Adds up one count of the present members. The row after those of the levels is for registers. */
static uint64_t sum_of_level(const struct cluster_figures *cluster, unsigned row, unsigned count,
                             uint64_t now_ms)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < cluster->count; i++) {
        const struct known_member *member = &cluster->members[i];

        if (is_present(member, now_ms))
            sum += row < LEVEL_ROWS ? member->levels.of[row][count] : member->registers[count];
    }
    return sum;
}

static void pack_levels(const struct cluster_figures *cluster, uint64_t now_ms,
                        struct buffer *packed)
{
    static const char *const names[] = {"reads",   "writes",          "fallback_writes",
                                        "sampled", "stale_after_one", "stale_after_quorum"};

    static_assert(ARRAY_SIZE(names) == LEVEL_COUNTS, "a name for each count");
    pack_array(packed, LEVEL_ROWS + 1);
    for (unsigned row = 0; row <= LEVEL_ROWS; row++) {
        pack_map(packed, 1 + LEVEL_COUNTS);
        pack_entry_str(packed, "level", row < LEVEL_ROWS ? level_row_name(row) : "registers");
        for (unsigned k = 0; k < LEVEL_COUNTS; k++)
            pack_entry_uint(packed, names[k], sum_of_level(cluster, row, k, now_ms));
    }
}

/* The history ends with the last slot that all present members have filled. */
static void pack_history(const struct cluster_figures *cluster, uint64_t now_ms,
                         struct buffer *packed)
{
    CLEANUP(buffer_fini) struct buffer intervals = {0};
    uint64_t end_ms = now_ms;
    uint32_t count = 0;

    for (unsigned i = 0; i < cluster->count; i++)
        if (is_present(&cluster->members[i], now_ms))
            end_ms = MIN(end_ms, cluster->members[i].recent.end_ms);
    for (uint64_t next = end_ms / TIMELINE_STEP_MS;
         next > 0 && (next - 1 + KEPT_STEPS) * TIMELINE_STEP_MS >= now_ms; next--) {
        const struct figures_slot *slot = &cluster->minutes.at[(next - 1) % TIMELINE_POINTS];
        const uint64_t nodes = (slot->covered_ms + TIMELINE_STEP_MS / 2) / TIMELINE_STEP_MS;
        const struct timeline_interval interval = {
            .end_ms = next * TIMELINE_STEP_MS, .ms = TIMELINE_STEP_MS, .counts = slot->counts};
        const size_t map = pack_map_begin(&intervals);

        if (slot->number != next - 1 || slot->covered_ms == 0)
            continue;
        timeline_pack_interval(&interval, now_ms, &intervals);
        pack_entry_uint(&intervals, "nodes", nodes);
        pack_map_end(&intervals, map);
        count++;
    }
    pack_array(packed, count);
    pack_raw(packed, buffer_bytes(&intervals));
}

/* Packs the cluster's history of the last day, as an array of intervals with the newest first. Each
 * interval has the counts of one slot, and lasts for the part of it in which any member ran. */
static void pack_day(const struct cluster_figures *cluster, uint64_t now_ms, struct buffer *packed)
{
    CLEANUP(mem_freep) struct figures_slots *day = mem_copy(&cluster->day, sizeof(*day));
    CLEANUP(buffer_fini) struct buffer intervals = {0};
    const uint64_t newest = now_ms / TIMELINE_DAY_STEP_MS;
    const struct figures_slot *before = &day->at[(newest - 1) % TIMELINE_POINTS];
    uint32_t count = 0;

    for (unsigned i = 0; i < cluster->count; i++) {
        const struct timeline_interval *growing = &cluster->members[i].growing;

        spread_over_slots(day, TIMELINE_DAY_STEP_MS, growing, growing->end_ms, now_ms);
    }
    for (unsigned back = 0; back < KEPT_STEPS; back++) {
        const struct figures_slot *slot = &day->at[(newest - back) % TIMELINE_POINTS];
        const struct timeline_interval interval = {
            .end_ms = slot->to_ms, .ms = slot->to_ms - slot->from_ms, .counts = slot->counts};
        const size_t map = pack_map_begin(&intervals);

        if (slot->number != newest - back || slot->covered_ms == 0)
            continue;
        if (back == 0 && interval.ms < SETTLED_MS && before->number == newest - 1 &&
            before->covered_ms > 0)
            continue;
        timeline_pack_interval(&interval, now_ms, &intervals);
        pack_map_end(&intervals, map);
        count++;
    }
    pack_array(packed, count);
    pack_raw(packed, buffer_bytes(&intervals));
}

void cluster_figures_pack(const struct cluster_figures *cluster, uint64_t now_ms,
                          struct buffer *packed)
{
    pack_map(packed, 6);
    pack_entry_bool(packed, "gathering", cluster->gathering);
    pack_str(packed, "figures");
    pack_array(packed, cluster->count);
    for (unsigned i = 0; i < cluster->count; i++)
        pack_member(&cluster->members[i], now_ms, packed);
    pack_str(packed, "recent");
    pack_recent(cluster, now_ms, packed);
    pack_str(packed, "levels");
    pack_levels(cluster, now_ms, packed);
    pack_str(packed, "history");
    pack_history(cluster, now_ms, packed);
    pack_str(packed, "day");
    pack_day(cluster, now_ms + DAY_SHIFT_MS, packed);
}

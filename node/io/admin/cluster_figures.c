/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/admin/cluster_figures.h"

#include "proto/msgpack/write.h"

enum { KEPT_MS = (TIMELINE_POINTS - 1) * TIMELINE_STEP_MS };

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

/* The part of `count` that falls into the last `last_ms` of `ms`, rounded up. */
static uint64_t share(uint64_t count, uint64_t last_ms, uint64_t ms)
{
    return count / ms * last_ms + (count % ms * last_ms + ms - 1) / ms;
}

/* The interval ended at `end_ms` of this node's clock. Rounding loses no request. */
static void share_out(struct cluster_figures *cluster, const struct timeline_interval *interval,
                      uint64_t end_ms, uint64_t now_ms)
{
    const uint64_t oldest_ms = now_ms - MIN(now_ms, (uint64_t)KEPT_MS);
    const uint64_t begin_ms = MAX(end_ms - MIN(interval->ms, end_ms), oldest_ms);

    for (uint64_t to_ms = end_ms; to_ms > begin_ms;) {
        const uint64_t number = (to_ms - 1) / TIMELINE_STEP_MS;
        const uint64_t from_ms = MAX(number * TIMELINE_STEP_MS, begin_ms);
        struct figures_slot *slot = &cluster->slots[number % TIMELINE_POINTS];

        if (slot->number != number)
            *slot = (struct figures_slot){.number = number};
        slot->covered_ms += to_ms - from_ms;
        for (unsigned i = 0; i < TIMELINE_COUNTS; i++) {
            slot->counts.of[i] += share(interval->counts.of[i], end_ms - from_ms, interval->ms) -
                                  share(interval->counts.of[i], end_ms - to_ms, interval->ms);
        }
        to_ms = from_ms;
    }
}

static void take_member(struct cluster_figures *cluster, uint64_t id, uint64_t clock_offset_ms,
                        struct bytes bytes, uint64_t now_ms)
{
    struct timeline_interval interval, recent = {0};
    struct figures_reader reader;
    struct figures_head head;
    struct known_member *member;
    uint64_t taken_ms; /* on the member's clock: the slots have its intervals up to here */

    if (!figures_decode(bytes, &head, &reader))
        return;
    member = entry_for(cluster, id);
    member->answers = true;
    taken_ms = member->head.started_ms == head.started_ms ? member->head.end_ms : 0;
    if (head.end_ms <= taken_ms)
        return;
    recent.end_ms = MIN(head.end_ms + clock_offset_ms, now_ms);
    for (unsigned back = 0; back < TIMELINE_POINTS && figures_next(&reader, &interval); back++) {
        const uint64_t earlier_ms = head.end_ms - interval.end_ms;

        if (interval.end_ms > taken_ms && earlier_ms < recent.end_ms)
            share_out(cluster, &interval, recent.end_ms - earlier_ms, now_ms);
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
    static const char *const names[] = {
        "keys",          "disk_bytes",     "disk_free_bytes",   "memory_bytes",
        "memory_max",    "hints",          "purge_waiting",     "purge_waiting_ms",
        "move_still_ms", "hints_still_ms", "disk_full",         "disk_failed",
        "damaged",       "tokens_stale",   "registers_waiting", "layout_version"};

    static_assert(ARRAY_SIZE(names) == GAUGE_LINKS, "a name for each gauge");
    timeline_pack_interval(&member->recent, now_ms, GAUGE_LINKS + 4, packed);
    pack_entry_uint(packed, "id", member->id);
    pack_entry_bool(packed, "present", is_present(member, now_ms));
    pack_entry_str(packed, "admin", member->head.admin);
    for (unsigned i = 0; i < GAUGE_LINKS; i++)
        pack_entry_uint(packed, names[i], member->head.gauges[i]);
    pack_links(&member->head.gauges[GAUGE_LINKS], packed);
}

/* The present members' intervals differ in length, so each is scaled to the same long one. That
 * keeps the rates, and a member's weight in the percentiles. */
static void pack_recent(const struct cluster_figures *cluster, uint64_t now_ms,
                        struct buffer *packed)
{
    struct timeline_interval sum = {.end_ms = now_ms, .ms = UINT64_C(100) * FIGURES_RECENT_MS};
    unsigned nodes = 0;

    for (unsigned i = 0; i < cluster->count; i++) {
        const struct timeline_interval *recent = &cluster->members[i].recent;

        if (!is_present(&cluster->members[i], now_ms))
            continue;
        nodes++;
        for (unsigned k = 0; k < TIMELINE_COUNTS; k++)
            sum.counts.of[k] += share(recent->counts.of[k], sum.ms, recent->ms);
    }
    timeline_pack_interval(&sum, now_ms, 1, packed);
    pack_entry_uint(packed, "nodes", nodes);
}

/* It ends with the last slot that all present members have filled. */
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
         next > 0 && (next - 1) * TIMELINE_STEP_MS + KEPT_MS >= now_ms; next--) {
        const struct figures_slot *slot = &cluster->slots[(next - 1) % TIMELINE_POINTS];
        const uint64_t nodes = (slot->covered_ms + TIMELINE_STEP_MS / 2) / TIMELINE_STEP_MS;
        const struct timeline_interval interval = {
            .end_ms = next * TIMELINE_STEP_MS, .ms = TIMELINE_STEP_MS, .counts = slot->counts};

        if (slot->number != next - 1 || slot->covered_ms == 0)
            continue;
        timeline_pack_interval(&interval, now_ms, 1, &intervals);
        pack_entry_uint(&intervals, "nodes", nodes);
        count++;
    }
    pack_array(packed, count);
    pack_raw(packed, buffer_bytes(&intervals));
}

void cluster_figures_pack(const struct cluster_figures *cluster, uint64_t now_ms,
                          struct buffer *packed)
{
    pack_map(packed, 4);
    pack_entry_bool(packed, "gathering", cluster->gathering);
    pack_str(packed, "figures");
    pack_array(packed, cluster->count);
    for (unsigned i = 0; i < cluster->count; i++)
        pack_member(&cluster->members[i], now_ms, packed);
    pack_str(packed, "recent");
    pack_recent(cluster, now_ms, packed);
    pack_str(packed, "history");
    pack_history(cluster, now_ms, packed);
}

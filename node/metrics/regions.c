/* SPDX-License-Identifier: Apache-2.0
 *
 * The metrics of regions. */
#include "node/metrics/metrics.h"

static uint64_t region_value(const struct metrics *metrics, unsigned index, unsigned which)
{
    const struct metrics_region *region = &metrics->regions[index];
    const uint64_t values[] = {metrics->load.region_lag_ms[index] * 1000,
                               !(metrics->load.region_lag_unknown >> index & 1),
                               region->own,
                               region->serves,
                               region->copies,
                               region->members,
                               region->members_up};

    return values[which];
}

static void traffic_text(const struct counters *c, struct buffer *text)
{
    exposition_one(text, "shoal_relays_sent_total", EXPOSITION_COUNTER,
                   "Writes and reads that this node sent to an owner in another region.",
                   c->relays);
    exposition_one(text, "shoal_relay_bytes_total", EXPOSITION_COUNTER,
                   "Bytes of the objects in the writes that this node sent to other regions.",
                   c->relay_bytes);
    exposition_one(text, "shoal_relays_dropped_total", EXPOSITION_COUNTER,
                   "Times that an owner in another region did not confirm a write, or none was "
                   "left to ask. One write can count several times, even if it arrives.",
                   c->relay_drops);
    exposition_one(text, "shoal_relays_served_total", EXPOSITION_COUNTER,
                   "Writes and reads that this node took from other regions.", c->relays_served);
    exposition_one(
        text, "shoal_wan_repair_bytes_total", EXPOSITION_COUNTER,
        "Bytes that this node's repair fetched from other regions; wan_rate limits them.",
        c->wan_repair_bytes);
}

void metrics_regions_text(const struct metrics *metrics, struct buffer *text)
{
    static const struct {
        const char *name, *help;
        enum exposition_unit unit;
    } families[] = {
        {"shoal_region_lag_seconds",
         "Age of this node's oldest write that the region may lack; 0 for its own.",
         EXPOSITION_MICROSECONDS},
        {"shoal_region_lag_known",
         "0 if the region may also lack older writes than the lag says, whose age is not known.",
         EXPOSITION_NUMBER},
        {"shoal_region_own", "1 for the region that this node is in.", EXPOSITION_NUMBER},
        {"shoal_region_serving",
         "1 if the region is meant to take requests; 0 while it is added or removed, or has no "
         "weight.",
         EXPOSITION_NUMBER},
        {"shoal_region_copies", "Copies of each key that the region is to have.",
         EXPOSITION_NUMBER},
        {"shoal_region_members", "Members of the region.", EXPOSITION_NUMBER},
        {"shoal_region_members_up", "Members of the region that answer this node.",
         EXPOSITION_NUMBER},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(families); i++) {
        exposition_family(text, families[i].name, EXPOSITION_GAUGE, families[i].help);
        for (unsigned k = 0; k < metrics->region_count; k++) {
            const struct exposition_label label = {"region", metrics->regions[k].name};

            exposition_sample(text, families[i].name, &label, 1, region_value(metrics, k, i),
                              families[i].unit);
        }
    }
    traffic_text(&metrics->counters, text);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The regions as this node sees them, for `status` and the metrics. */
#include "node/status/status.h"
#include "proto/base/utf8.h"

const char *regions_own_name(const struct node *node)
{
    const struct layout *layout = node->cluster.layout;

    return layout ? layout->regions[node->cluster.region].name
                  : region_name(node->env.config.region);
}

/* Every answer to hello names the regions that take requests. */
void regions_pack_serving(const struct node *node, struct buffer *buffer)
{
    const struct epoch *epoch = node->cluster.epoch;
    const unsigned count = epoch ? epoch->to->region_count : 0;
    unsigned serving = 0;

    for (unsigned i = 0; i < count; i++)
        serving += epoch_region_serves(epoch, i);
    pack_entry_array(buffer, "regions", serving);
    for (unsigned i = 0; i < count; i++) {
        if (epoch_region_serves(epoch, i))
            pack_text(buffer, epoch->to->regions[i].name);
    }
}

struct absence {
    const char *state, *why;
};

/* Describes a region that does not serve. */
static struct absence absence_of(const struct epoch *epoch, unsigned region)
{
    const struct layout *layout = epoch->to;

    if (layout->regions[region].owner_count > 0) {
        return (struct absence){
            "joining", "its region is being added, and takes requests when it has copied the data"};
    }
    for (unsigned i = 0; i < layout->member_count; i++) {
        if (layout->members[i].region == region && !layout->members[i].removed &&
            !epoch->goals[i].leaving)
            return (struct absence){
                "idle", "its region takes no requests while none of its members has a weight"};
    }
    return (struct absence){"leaving",
                            "its region is being removed, and takes no requests any more"};
}

const char *regions_why_idle(const struct node *node)
{
    const struct cluster *cluster = &node->cluster;

    return cluster_region_serves(cluster) ? NULL : absence_of(cluster->epoch, cluster->region).why;
}

static struct metrics_region describe(const struct node *node, const struct loop_status *sum,
                                      unsigned index)
{
    const struct layout *layout = node->cluster.layout;
    struct metrics_region region = {.own = index == node->cluster.region,
                                    .serves = epoch_region_serves(node->cluster.epoch, index),
                                    .copies = layout->regions[index].copies};

    memcpy(region.name, layout->regions[index].name, sizeof(region.name));
    for (unsigned i = 0; i < layout->member_count; i++) {
        const struct layout_member *member = &layout->members[i];

        if (member->region != index || member->removed)
            continue;
        region.members++;
        region.members_up += !status_routed_around(node, sum, member->id);
    }
    return region;
}

unsigned regions_members_up(const struct node *node, const struct loop_status *sum, unsigned region)
{
    return (unsigned)describe(node, sum, region).members_up;
}

/* A former owner may have the only copy of a write until it has handed that over. */
bool regions_lag_is_known(const struct node *node, unsigned region)
{
    return region == node->cluster.region ||
           (lag_is_known(&node->replica, region) &&
            node->background.reporting.own.report.of[REPORT_HANDOVER_KEYS] == 0);
}

static const char *state_of(const struct node *node, const struct metrics_region *region,
                            unsigned index)
{
    if (!region->serves)
        return absence_of(node->cluster.epoch, index).state;
    return region->members_up > 0 ? "serving" : "away";
}

void regions_observe(const struct node *node, struct metrics *metrics)
{
    metrics->region_count = node->cluster.layout ? node->cluster.layout->region_count : 0;
    for (unsigned i = 0; i < metrics->region_count; i++) {
        metrics->regions[i] = describe(node, &metrics->load, i);
        text_make_readable(metrics->regions[i].name, strlen(metrics->regions[i].name));
    }
}

void regions_pack(const struct node *node, const struct loop_status *sum, struct buffer *buffer)
{
    const struct layout *layout = node->cluster.layout;

    pack_entry_array(buffer, "regions", layout ? layout->region_count : 0);
    for (unsigned i = 0; layout && i < layout->region_count; i++) {
        const struct metrics_region region = describe(node, sum, i);

        pack_map(buffer, 12);
        pack_entry_str(buffer, "name", region.name);
        pack_entry_str(buffer, "state", state_of(node, &region, i));
        pack_entry_uint(buffer, "copies", region.copies);
        pack_entry_uint(buffer, "owner_count", layout->regions[i].owner_count);
        pack_entry_uint(buffer, "members", region.members);
        pack_entry_uint(buffer, "members_up", region.members_up);
        pack_entry_uint(buffer, "lag_ms", sum->region_lag_ms[i]);
        pack_entry_bool(buffer, "lag_known", !(sum->region_lag_unknown >> i & 1));
        pack_entry_uint(buffer, "round_trip_ms", sum->region_links[i].round_trip_ms);
        pack_entry_uint(buffer, "queue_ms", sum->region_links[i].queue_ms);
        pack_entry_uint(buffer, "sent_bytes_per_s", sum->region_links[i].sent_bytes_per_s);
        pack_entry_uint(buffer, "fetched_bytes_per_s", sum->region_links[i].fetched_bytes_per_s);
    }
}

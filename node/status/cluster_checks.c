/* SPDX-License-Identifier: Apache-2.0
 *
 * The checks of check_table.h that concern where the copies of a key lie. */
#include "node/status/checks.h"
#include "node/status/status.h"

#include <stdio.h>

enum { COPIES_MIN = 3 }; /* With fewer, a majority can spare none. */

/* Returns the worst result of the regions that hold data. */
static struct check_result check_regions(const struct check_view *view,
                                         struct check_result (*check)(const struct cluster *cluster,
                                                                      unsigned region))
{
    const struct cluster *cluster = &view->node->cluster;
    struct check_result worst = CHECK_PASSES;

    if (!cluster->layout)
        return check_result(CHECK_UNSEEN, "the node is not a member yet");
    for (unsigned i = 0; i < cluster->layout->region_count; i++) {
        if (cluster->layout->regions[i].owner_count > 0)
            check_result_join(&worst, check(cluster, i));
    }
    return worst;
}

static bool owns_in(const struct layout_member *member, unsigned region)
{
    return member->region == region && member->weight > 0 && !member->removed;
}

/* Two ways to tell a member's machine. Each is 0 or NULL if it says nothing. */
struct whereabouts {
    uint32_t boot;
    const uint8_t *ip;
};

/* A member that is away may have lost its address to another. */
static struct whereabouts whereabouts_of(const struct cluster *cluster,
                                         const struct layout_member *member)
{
    const struct cluster_member *gossiped = cluster_find(cluster, member->id);

    if (!gossiped || !gossiped->has_meta)
        return (struct whereabouts){0};
    if (gossiped->state > GOSSIP_SUSPECT || gossiped->address.port == 0 ||
        address_is_loopback(&gossiped->address))
        return (struct whereabouts){.boot = gossiped->meta.boot_digest};
    return (struct whereabouts){gossiped->meta.boot_digest, gossiped->address.ip};
}

enum { BY_BOOT = 1 << 0, BY_ADDRESS = 1 << 1 };

static unsigned ways_known(struct whereabouts a, struct whereabouts b)
{
    return (a.boot && b.boot ? BY_BOOT : 0) | (a.ip && b.ip ? BY_ADDRESS : 0);
}

static unsigned ways_apart(struct whereabouts a, struct whereabouts b)
{
    const unsigned known = ways_known(a, b);
    const bool ip_differs =
        known & BY_ADDRESS && memcmp(a.ip, b.ip, sizeof((struct address){0}.ip)) != 0;

    return (a.boot != b.boot ? known & BY_BOOT : 0) | (ip_differs ? BY_ADDRESS : 0);
}

/* Machines behind NAT share an address, but not their boot ids. */
static unsigned ways_together(struct whereabouts a, struct whereabouts b)
{
    const unsigned apart = ways_apart(a, b);

    return apart & BY_BOOT ? 0 : ways_known(a, b) & ~apart;
}

/* Looks for two owners of one partition that are together in one of these `ways`. */
static bool find_pair(const struct layout *layout, unsigned region, const struct whereabouts *all,
                      unsigned ways, const char *ret_names[static 2])
{
    const unsigned count = layout->regions[region].owner_count;

    for (unsigned partition = 0; partition < layout->parameters.partitions; partition++) {
        const uint16_t *owners = layout_region_owners(layout, region, partition);

        for (unsigned pair = 0; pair < count * count; pair++) {
            const unsigned a = owners[pair / count], b = owners[pair % count];

            if (a < b && ways_together(all[a], all[b]) & ways) {
                ret_names[0] = layout->members[a].name;
                ret_names[1] = layout->members[b].name;
                return true;
            }
        }
    }
    return false;
}

/* The status is silent about a region that lies on one machine as a whole, because that is a trial.
 * Its containers have one boot id and an address each, so the two ways are judged separately. */
static struct check_result check_machines_in(const struct cluster *cluster, unsigned region)
{
    const struct layout *layout = cluster->layout;
    struct whereabouts all[LAYOUT_MEMBERS_MAX] = {0};
    const char *unknown = NULL, *names[2];
    unsigned apart = 0, together = 0;
    bool is_loud;

    for (unsigned i = 0; i < layout->member_count; i++) {
        if (!owns_in(&layout->members[i], region))
            continue;
        all[i] = whereabouts_of(cluster, &layout->members[i]);
        unknown = all[i].boot ? unknown : layout->members[i].name;
        for (unsigned k = 0; k < i; k++) {
            apart |= ways_apart(all[i], all[k]);
            together |= ways_together(all[i], all[k]);
        }
    }
    is_loud = apart & together && find_pair(layout, region, all, apart, names);
    if (is_loud || (together && find_pair(layout, region, all, together, names))) {
        return check_result(is_loud ? CHECK_FAILED : CHECK_FAILED_QUIETLY,
                            "%s and %s run on one machine and hold copies of the same keys, so "
                            "one failure would take both",
                            names[0], names[1]);
    }
    return unknown ? check_result(CHECK_UNSEEN, "the machine of %s is not known", unknown)
                   : CHECK_PASSES;
}

struct check_result check_machines(const struct check_view *view)
{
    return check_regions(view, check_machines_in);
}

/* The status is silent about this, because a single zone may be all that there is. */
static struct check_result check_several_zones(const struct layout *layout, unsigned region)
{
    const bool is_named = layout->region_count > 1;
    const char *zone = NULL;

    for (unsigned i = 0; i < layout->member_count; i++) {
        if (!owns_in(&layout->members[i], region))
            continue;
        if (zone && strcmp(zone, layout->members[i].zone) != 0)
            return CHECK_PASSES;
        zone = layout->members[i].zone;
    }
    return check_result(CHECK_FAILED_QUIETLY,
                        "all members%s%s lie in the zone %s, so its loss would take all their "
                        "copies",
                        is_named ? " of the region " : "",
                        is_named ? layout->regions[region].name : "", zone);
}

static struct check_result check_zones_in(const struct cluster *cluster, unsigned region)
{
    const struct layout_member *members[LAYOUT_MEMBERS_MAX];
    const unsigned count = status_sort_members(cluster->layout, members);
    char names[200] = "";
    unsigned with = 0, without = 0;

    for (unsigned i = 0; i < count; i++) {
        const size_t size = strlen(names);

        if (!owns_in(members[i], region))
            continue;
        if (members[i]->zone[0])
            with++;
        else
            (void)snprintf(names + size, sizeof(names) - size, "%s%s", without++ ? ", " : "",
                           members[i]->name);
    }
    if (with > 1 && without == 0)
        return check_several_zones(cluster->layout, region);
    if (with == 0 || without == 0)
        return CHECK_PASSES;
    return check_result(CHECK_FAILED,
                        "%s %s no zone, unlike other members, so two copies of a key may lie in "
                        "one rack",
                        names, without > 1 ? "have" : "has");
}

struct check_result check_zones(const struct check_view *view)
{
    return check_regions(view, check_zones_in);
}

static struct check_result check_copies_in(const struct cluster *cluster, unsigned index)
{
    const struct layout_region *region = &cluster->layout->regions[index];
    const bool is_named = cluster->layout->region_count > 1;

    if (region->owner_count >= COPIES_MIN)
        return CHECK_PASSES;
    return check_result(CHECK_FAILED,
                        "a key has only %u of three copies%s%s, so no member can fail or restart "
                        "without breaking quorums",
                        region->owner_count, is_named ? " in the region " : "",
                        is_named ? region->name : "");
}

struct check_result check_copies(const struct check_view *view)
{
    return check_regions(view, check_copies_in);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The operator adds regions, changes their copies, removes them and gives them up. Site 0 stays,
 * for libshoal, and so do two copies of each key, for the faults that destroy a store. */
#include "proto/base/bits.h"
#include "proto/msgpack/write.h"
#include "tests/sim/world/cluster.h"

#include <stdio.h>

enum { EPOCH_SPREADS_US = 1000000 }; /* from its first member to all, without faults */

unsigned regions_copies(const struct sim_cluster *cluster, const struct layout *layout,
                        unsigned site)
{
    const int region = layout_find_region(layout, cluster->checker.sites.names[site]);

    return region < 0 ? 0 : layout->regions[region].owner_count;
}

bool epoch_changes_regions(const struct epoch *epoch)
{
    for (unsigned i = 0; i < epoch->to->region_count; i++)
        if ((epoch->from->regions[i].owner_count == 0) != (epoch->to->regions[i].owner_count == 0))
            return true;
    return false;
}

unsigned regions_heirs(const struct sim_cluster *cluster, const struct epoch *epoch)
{
    unsigned heirs = 0;

    for (unsigned site = 0; site < cluster->checker.sites.count; site++) {
        const unsigned copies = regions_copies(cluster, epoch->to, site);

        if (copies < regions_copies(cluster, epoch->from, site))
            heirs |= copies > 0 ? cluster->checker.sites.machines[site] : ~0U;
    }
    return heirs;
}

void regions_note_epoch(struct sim_cluster *cluster, const struct epoch *epoch)
{
    struct sites *sites = &cluster->checker.sites;
    unsigned from[SITES_MAX], to[SITES_MAX];

    for (unsigned site = 0; site < sites->count; site++) {
        from[site] = regions_copies(cluster, epoch->from, site);
        to[site] = regions_copies(cluster, epoch->to, site);
    }
    sites_note_layout(sites, epoch->number, from);
    sites_note_layout(sites, epoch->number, to);
}

static bool is_given_up(const struct layout *layout, const char *name)
{
    const int region = layout_find_region(layout, name);

    for (unsigned i = 0; region >= 0 && i < layout->member_count; i++) {
        if (layout->members[i].region == (unsigned)region && !layout->members[i].removed)
            return false;
    }
    return region >= 0 && layout->regions[region].owner_count > 0;
}

void regions_note_removal(struct sim_cluster *cluster)
{
    struct sites *sites = &cluster->checker.sites;
    bool lasts = false;

    sites->given_up = 0;
    for (unsigned site = 0; site < sites->count; site++)
        sites->given_up |=
            (unsigned)is_given_up(cluster->membership.epoch->from, sites->names[site]) << site;
    for (unsigned site = 0; site < sites->count; site++) {
        lasts |= cluster->regions.leaving >> site & 1 &&
                 cluster->membership.listed & sites->machines[site] &&
                 regions_copies(cluster, cluster->membership.epoch->to, site) == 0;
    }
    region_clients_note(&cluster->workload.regions.removal_until_us, lasts,
                        cluster->heap.now_us + EPOCH_SPREADS_US);
}

void regions_pack_command(const struct sim_cluster *cluster, const struct command *command,
                          struct buffer *buffer)
{
    const bool adds = command->count > 0;

    pack_map(buffer, 2U + (command->number > 0) + adds);
    pack_str(buffer, "action");
    pack_str(buffer, adds ? "add" : command->number > 0 ? "copies" : "remove");
    pack_str(buffer, "name");
    pack_str(buffer, cluster->checker.sites.names[command->site]);
    if (command->number > 0)
        pack_entry_uint(buffer, "copies", command->number);
    if (adds)
        pack_entry_array(buffer, "nodes", command->count);
    for (unsigned i = 0; i < command->count; i++)
        pack_str(buffer, cluster->driver.machines[command->machines[i]].name);
}

static bool is_listed(const struct sim_cluster *cluster, unsigned site)
{
    return cluster->membership.listed & cluster->checker.sites.machines[site];
}

/* One command concerns one site. */
void regions_adapt_command(struct sim_cluster *cluster, struct command *command)
{
    const struct machine *machines = cluster->driver.machines;
    const unsigned site = machines[command->machines[0]].site;
    const unsigned count = command->count;

    if (cluster->regions.founded == 0 || command->method == RPC_REPLACE)
        return;
    command->site = site;
    command->count = 0;
    for (unsigned i = 0; i < count; i++)
        if (machines[command->machines[i]].site == site)
            command->machines[command->count++] = command->machines[i];
    if (command->method == RPC_ADD && !is_listed(cluster, site)) {
        command->method = RPC_REGION;
        command->number = MIN(MAX(cluster->regions.copies[site], 1U), command->count);
    } else if (command->lost &&
               !(cluster->driver.members & cluster->checker.sites.machines[site])) {
        *command = (struct command){.method = RPC_REGION, .site = site, .lost = true};
    }
}

unsigned regions_idle_members(const struct sim_cluster *cluster)
{
    const struct epoch *epoch = cluster->membership.epoch;
    unsigned idle = 0;

    if (cluster->regions.founded == 0 || epoch->stage != EPOCH_STABLE ||
        epoch_has_queued_changes(epoch))
        return 0;
    BITS_FOR_EACH (index, cluster->driver.members) {
        const struct machine *machine = &cluster->driver.machines[index];

        if (regions_copies(cluster, epoch->to, machine->site) == 0 &&
            !epoch->goals[layout_find(epoch->to, machine->id)].leaving)
            idle |= 1U << machine->index;
    }
    return idle;
}

/* --- random commands ------------------------------------------------------------------------ */

unsigned regions_draw_site(struct sim_cluster *cluster)
{
    if (cluster->regions.founded == 0)
        return 0;
    return cluster->driver.machines[driver_pick(&cluster->regions.prng, cluster->driver.members)]
        .site;
}

/* The copies that the other sites keep, whichever of the operator's commands take effect. */
static unsigned copies_beside(const struct sim_cluster *cluster, unsigned site)
{
    const struct epoch *epoch = cluster->membership.epoch;
    unsigned sum = 0;

    for (unsigned other = 0; other < SITES_MAX; other++) {
        const unsigned copies = MIN(regions_copies(cluster, epoch->from, other),
                                    regions_copies(cluster, epoch->to, other));

        if (other != site && !(cluster->regions.leaving >> other & 1))
            sum += cluster->regions.copies[other] ? MIN(copies, cluster->regions.copies[other])
                                                  : copies;
    }
    return sum;
}

bool regions_may_lose(const struct sim_cluster *cluster, unsigned machine)
{
    const struct epoch *epoch = cluster->membership.epoch;
    const unsigned site = cluster->driver.machines[machine].site;
    unsigned owners = 0;

    if (cluster->regions.founded == 0)
        return true;
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const int index = layout_find(epoch->to, cluster->driver.machines[i].id);

        owners += i != machine && cluster->driver.machines[i].site == site && index >= 0 &&
                  epoch->goals[index].weight > 0 && epoch->from->members[index].weight > 0;
    }
    return owners > 0 && !operator_waits(cluster) && copies_beside(cluster, SITES_MAX) > 1 &&
           copies_beside(cluster, site) + owners > 1;
}

/* The operator adds the new machines when it follows up. */
static void start_site(struct sim_cluster *cluster, unsigned site)
{
    struct prng *prng = &cluster->regions.prng;
    const unsigned copies = 1 + (unsigned)prng_below(prng, 3);

    cluster->regions.copies[site] = copies;
    for (unsigned left = copies + prng_chance(prng, 200000); left > 0 && operator_may_add(cluster);
         left--)
        (void)operator_start_new(cluster, site, false);
}

/* The site burns down, or it lives on: perhaps cut off with its clients. */
static void lose_site(struct sim_cluster *cluster, unsigned site)
{
    const uint64_t fate = prng_below(&cluster->regions.prng, 3);

    if (cluster->options.log)
        printf("%11.6f site %u is given up\n", (double)cluster->heap.now_us / 1e6, site);
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        if (cluster->driver.machines[i].site != site || cluster->driver.machines[i].retired)
            continue;
        membership_give_up(cluster, i);
        if (fate == 0 || !(cluster->membership.listed >> i & 1))
            driver_retire(&cluster->driver, i);
    }
    membership_publish(cluster);
    for (unsigned other = 0; other < SITES_MAX && fate == 1; other++) {
        regions_cut(cluster, site, other, UINT64_MAX);
        regions_cut(cluster, other, site, UINT64_MAX);
    }
}

static bool may_lose_site(const struct sim_cluster *cluster, unsigned site)
{
    return cluster->faults.enabled & FAULT_GIVE_UP && !operator_waits(cluster) &&
           cluster->membership.listed == cluster->driver.members &&
           cluster->faults.informed & ~cluster->checker.sites.machines[site];
}

static bool change_site(struct sim_cluster *cluster, unsigned site)
{
    struct sim_regions *regions = &cluster->regions;
    struct command command = {.method = RPC_REGION, .site = site};

    if (site != 0 && copies_beside(cluster, site) > 1 && prng_chance(&regions->prng, 600000)) {
        regions->leaving |= 1U << site;
        if (may_lose_site(cluster, site) && prng_chance(&regions->prng, 600000)) {
            lose_site(cluster, site);
            return true;
        }
        membership_publish(cluster); /* its clients leave in time */
    } else {
        command.number = 1 + (unsigned)prng_below(&regions->prng, 3);
        if (command.number == 1 && copies_beside(cluster, site) == 0)
            return false;
        if (regions->copies[site] == 0 || command.number < regions->copies[site])
            regions->copies[site] = command.number;
    }
    operator_send_to_any(cluster, &command);
    return true;
}

bool regions_draw_command(struct sim_cluster *cluster)
{
    struct sim_regions *regions = &cluster->regions;
    unsigned unused = 0;

    if (!regions->has_commands)
        return false;
    while (unused < SITES_MAX && cluster->checker.sites.machines[unused] != 0)
        unused++;
    if (unused > 1 && prng_chance(&regions->prng, 400000))
        return false;
    if (unused == SITES_MAX || (unused > 1 && prng_chance(&regions->prng, 750000)))
        return change_site(cluster, regions_draw_site(cluster));
    start_site(cluster, unused);
    return true;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Holds the cause that the nodes name for a reset against what has happened in the run. */
#include "node/machine.h"
#include "tests/sim/world/cluster.h"

#include <stdio.h>

void followers_note_step(struct followers *followers, const struct node *node)
{
    const struct layout *layout = node->cluster.layout;

    followers->latest_wall_ms = MAX(followers->latest_wall_ms, node->env.wall_ms);
    followers->has_erased |= node->replica.sorted.erasures > 0;
    if (!layout || node->env.phase != NODE_SERVING)
        return;
    if (followers->first_layout == 0)
        followers->first_layout = layout->digest;
    followers->owners_changed |= layout->digest != followers->first_layout;
}

static bool has_harmed_a_store(const struct driver *driver)
{
    for (unsigned i = 0; i < driver->nodes; i++)
        if (driver->machines[i].store_harmed)
            return true;
    return false;
}

static bool has_happened(const struct sim_cluster *cluster, const struct sim_follower *follower,
                         enum reset_cause cause)
{
    const bool has_regions = cluster->checker.sites.count > 0;
    const bool has_faults = cluster->faults.enabled != 0 || cluster->absences.enabled ||
                            has_regions || cluster->options.scripted;

    switch (cause) {
    case RESET_START:
        return follower->cursor.size == 0;
    case RESET_PURGE:
        return cluster->followers.has_erased &&
               (follower->roams || cluster->followers.ending || has_faults);
    case RESET_CRASH:
        return cluster->driver.crashes > 0 || has_harmed_a_store(&cluster->driver);
    case RESET_OWNERS:
        return cluster->followers.owners_changed || has_harmed_a_store(&cluster->driver) ||
               has_regions;
    case RESET_OUTAGE:
        return has_faults;
    case RESET_UNKNOWN:
    case RESET_CAUSES:
        break;
    }
    return false;
}

/* The cause comes with the page that makes the reset due, which is before the reset itself. */
void follower_check_cause(struct sim_cluster *cluster, struct sim_follower *follower,
                          const msgpack_object *page)
{
    const msgpack_object *named = unpack_find(page, "reset_cause");
    enum reset_cause cause = RESET_UNKNOWN;
    char what[80];

    for (unsigned i = 0; named && i < RESET_CAUSES; i++) {
        if (bytes_equal(bytes_of(named->via.str.ptr, named->via.str.size),
                        bytes_of_string(reset_cause_name(i))))
            cause = i;
    }
    follower->knows_a_cause |= named != NULL;
    cluster->followers.causes[cause] += named != NULL;
    (void)snprintf(what, sizeof(what), "a reset has the cause %s, which has not happened",
                   reset_cause_name(cause));
    if (named && !has_happened(cluster, follower, cause))
        follower_broken(cluster, follower, NULL, what);
    if (unpack_find(page, "reset")->via.array.size > 0 && !follower->knows_a_cause)
        follower_broken(cluster, follower, NULL, "a reset has no cause");
}

void followers_print(const struct followers *followers)
{
    printf("  followers: %u pages, %u entries, %u failures, %u keys compared, %u resets (causes:",
           followers->pages, followers->entries, followers->failures, followers->compared,
           followers->resets);
    for (unsigned i = RESET_PURGE; i < RESET_CAUSES; i++)
        printf(" %s %u", reset_cause_name(i), followers->causes[i]);
    printf(")\n");
    if (followers->registers_judged > 0)
        printf("  register followers: %u entries and copies checked\n",
               followers->registers_judged);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/base/fitness.h"

/* In the order of enum unfit. */
static const struct unfit_text texts[UNFIT_REASONS] = {
    {"slow", "slow", "",
     " answers far later than the other members, so requests go around it where they can",
     "Check its network, and whether it has enough processor time"},
    {"disk_slow", "disk", "the disk of ",
     " is slow, so requests go around that node where they can",
     "Its log has the details under disk-slow"},
    {"broken_link", "link", "",
     " and another member have no working connection, so it misses that member's writes",
     "Let TCP pass between their node ports, in both directions"},
    {"memory_full", "memory", "the memory of ", " is full, so that node stores no new keys",
     "Raise its memory_max and reload, or delete keys, or add a node"},
    {"disk_full", "disk", "the disk of ",
     " is nearly full (less than disk_free_min is free), so that node may miss writes",
     "Make room on that disk, or delete keys, or add a node"},
    {"read_only", "disk", "",
     " has no room to save its files, so it serves only reads, and holds up purging and changes of "
     "members",
     "Its log has the cause under read-only. It goes on by itself when you have made room"},
    {"disk_failed", "disk", "the disk of ",
     " reports errors or hangs, so that node takes no writes",
     "It goes on by itself when the errors end. If they outlast the fault of the device, the file "
     "system has turned read-only: stop the node, and mount the file system again. See "
     "manual/operate/disks.md"},
    {"cut_off", "link", "", " is cut off from most members of its region, so it misses writes",
     "Check its network, its firewall and its cluster key, and that the others run"},
};

const struct unfit_text *unfit_text_of(unsigned reasons)
{
    assert(reasons > 0 && reasons <= UNFIT_ALL);
    return &texts[unfit_gravest_bit(reasons)];
}

void unreached_add(struct unreached *unreached, uint64_t id)
{
    unsigned at = 0;

    assert(id != 0);
    while (at < UNREACHED_MAX && unreached->ids[at] != 0 && unreached->ids[at] != id)
        at++;
    if (at < UNREACHED_MAX)
        unreached->ids[at] = id;
}

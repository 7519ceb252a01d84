/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the groups that are near their limits, `group_keys_max` and `group_bytes_max`. A counter
 * for every group would cost memory and time on each write. So the loop goes round its partitions
 * in the background, and counts only in those that are large enough to hold such a group. It then
 * reads one record of each large group to learn its name. */
#pragma once

#include "node/replica/records.h"
#include "node/store/index/group_count.h"

enum { GROUP_WARNING_PERCENT = 80 };

struct large_group {
    uint64_t hash; /* the ring_position of its name */
    struct group_size size;
    uint64_t round;            /* The last pass over all partitions that counted it. */
    struct bytes bucket, name; /* They point into `names`. */
    uint8_t names[];
};

struct large_groups {
    struct map found; /* by hash: struct large_group */
    uint64_t round;
    unsigned partition;        /* The partition that the round has reached. */
    struct group_count *count; /* the count of that partition, or NULL */
    bool counted, reading;
    unsigned next_class; /* the next entry of count->classes to look up a name for */
    struct replica_op read;
};

void large_groups_tick(struct replica *replica);
void large_groups_fini(struct large_groups *groups);

struct group_size group_limit(const struct node_config *config);
/* Returns NULL unless the group has reached GROUP_WARNING_PERCENT of a limit. */
const struct large_group *large_group_of(const struct replica *replica, struct bytes bucket,
                                         struct bytes key);
/* How full the group is, as a percentage of the nearer limit. */
unsigned large_group_percent(const struct replica *replica, const struct large_group *group);
/* Returns large_group_percent of the fullest large group, or 0 if there is none. */
unsigned large_groups_fill_percent(const struct replica *replica);

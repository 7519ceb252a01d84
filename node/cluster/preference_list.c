/* SPDX-License-Identifier: Apache-2.0
 *
 * Preference lists. A key's preference list names the nodes that store it, in the order in which a
 * coordinator turns to them: first the N owners, and then the fallbacks, which take hints while an
 * owner is down. Every node computes the same list from the same epoch, so any node can coordinate
 * any request without asking another where the key is.
 *
 * Consistent hashing maps the key to a partition of the ring, and the layout holds a ready list for
 * each partition (ring/layout.h). Dynamo finds the list by walking the ring clockwise instead. Ours
 * is a table, so that ring/placement/placement.c can balance the load and spread the owners over
 * zones.
 *
 * While the members change, an epoch has an old and a new layout. The list then has the owners of
 * both, so that a write reaches whichever of them later reads will ask. The result is a
 * `struct key_preflist`, which cluster.h describes.
 *
 * Source: sections 4.2, 4.3 and 6.2 of the Dynamo paper. */
#include "node/cluster/cluster.h"
#include "proto/model/register.h"

/* Appends the member unless the list has it already. Returns its index in the list, or PREFLIST_MAX
 * if there was no space for it. */
static unsigned list_add(struct preflist *list, uint16_t member)
{
    unsigned at = 0;

    assert(list->count <= PREFLIST_MAX);
    while (at < list->count && list->member[at] != member)
        at++;
    if (at == list->count && at < PREFLIST_MAX)
        list->member[list->count++] = member;
    return at;
}

/* Merges the other layout's list into that of the layout that reads use. The result has the owners
 * for reads, then the other layout's owners, and then the fallbacks of both. */
static void add_other_layout(struct key_preflist *preflist, const struct layout *other)
{
    const struct preflist read = preflist->list;
    struct preflist more;

    assert(preflist->epoch->stage != EPOCH_STABLE);
    static_assert(2 * LAYOUT_OWNERS_MAX <= PREFLIST_MAX, "the owners of both layouts fit");
    layout_preflist(other, preflist->region, preflist->partition, &more);
    if (read.owner_count == 0) { /* Only the other layout has owners in this region. */
        preflist->list = more;
        preflist->writers = more.owner_count;
        return;
    }
    preflist->list.count = read.owner_count;
    for (unsigned i = 0; i < more.owner_count; i++)
        preflist->other_owners |= UINT32_C(1) << list_add(&preflist->list, more.member[i]);
    if (preflist->other_owners == (UINT32_C(1) << read.owner_count) - 1)
        preflist->other_owners = 0; /* Both layouts have the same owners, so nothing moves. */
    preflist->writers = preflist->list.count;
    for (unsigned i = read.owner_count; i < read.count; i++)
        (void)list_add(&preflist->list, read.member[i]);
    for (unsigned i = more.owner_count; i < more.count; i++)
        (void)list_add(&preflist->list, more.member[i]);
    assert(preflist->writers <= preflist->list.count);
}

unsigned cluster_home_region(const struct cluster *cluster, const struct epoch *epoch)
{
    const struct layout_region *from = epoch->from->regions, *to = epoch->to->regions;
    const int self = layout_find(epoch->to, cluster->env->config.node_id);
    const unsigned own = self < 0 ? 0 : epoch->to->members[self].region;
    unsigned staying = 0;

    if (from[own].owner_count > 0 || to[own].owner_count > 0)
        return own;
    for (unsigned i = 0; i < epoch->to->region_count; i++)
        if (from[i].owner_count > 0 && to[i].owner_count > 0)
            return i;
    /* All regions that had the data were removed, so take the first one that gets owners. */
    while (to[staying].owner_count == 0)
        staying++;
    return staying;
}

void cluster_home_owners(const struct cluster *cluster, const struct epoch *epoch,
                         unsigned partition, struct preflist *ret_list)
{
    const unsigned home = cluster_home_region(cluster, epoch);

    layout_preflist(epoch->to->regions[home].owner_count > 0 ? epoch->to : epoch->from, home,
                    partition, ret_list);
}

/* `layout` is the one that reads ask, and `self` this node's index in it. */
static inline void fill_list(struct key_preflist *preflist, const struct layout *layout, int self)
{
    const struct epoch *epoch = preflist->epoch;

    layout_preflist(layout, preflist->region, preflist->partition, &preflist->list);
    preflist->writers = preflist->list.owner_count;
    preflist->other_owners = 0;
    if (epoch->stage != EPOCH_STABLE)
        add_other_layout(preflist, layout == epoch->from ? epoch->to : epoch->from);
    preflist->self = -1;
    for (unsigned i = 0; i < preflist->list.count && preflist->self < 0; i++)
        if (preflist->list.member[i] == self)
            preflist->self = (int)i;
}

void cluster_preflist(const struct cluster *cluster, struct epoch *epoch, struct bytes bucket,
                      struct bytes key, struct key_preflist *ret_preflist)
{
    const bool present = epoch == cluster->epoch;
    const struct layout *layout = present ? cluster->layout : epoch_read_layout(epoch);
    const int self =
        present ? cluster->self_member : layout_find(layout, cluster->env->config.node_id);

    assert(epoch);
    ret_preflist->epoch = epoch;
    ret_preflist->position = epoch_position(epoch, bucket, key);
    ret_preflist->partition = layout_partition(layout, ret_preflist->position);
    ret_preflist->region = present ? cluster->home_region : cluster_home_region(cluster, epoch);
    fill_list(ret_preflist, layout, self);
    assert(ret_preflist->list.owner_count > 0);
}

bool cluster_prefix_partition(const struct cluster *cluster, struct bytes bucket,
                              struct bytes prefix, unsigned *ret_partition)
{
    if (group_of(&cluster->epoch->groups, bucket, prefix).size == 0)
        return false;
    *ret_partition =
        layout_partition(cluster->layout, epoch_position(cluster->epoch, bucket, prefix));
    return true;
}

void cluster_preflist_in(const struct cluster *cluster, struct key_preflist *preflist,
                         unsigned region)
{
    const struct layout *layout = epoch_read_layout(preflist->epoch);

    assert(region < layout->region_count);
    preflist->region = region;
    fill_list(preflist, layout, layout_find(layout, cluster->env->config.node_id));
    assert(preflist->list.owner_count > 0);
}

void cluster_register_preflist(const struct cluster *cluster, struct epoch *epoch,
                               struct bytes bucket, struct bytes key,
                               struct key_preflist *ret_preflist)
{
    uint8_t room[REGISTER_NAME_SIZE_MAX];

    cluster_preflist(cluster, epoch, bytes_of(NULL, 0), register_name(bucket, key, room),
                     ret_preflist);
}

bool preflist_has_owner(const struct key_preflist *preflist, uint64_t id)
{
    for (unsigned i = 0; i < preflist->writers; i++)
        if (preflist_member(preflist, i)->id == id)
            return !preflist_member(preflist, i)->removed;
    return false;
}

void preflist_add_former_owners(const struct cluster *cluster, struct key_preflist *preflist)
{
    const struct layout *layout = preflist->epoch->from;

    assert(preflist->list.count >= preflist->writers);
    for (unsigned i = 0; preflist->epoch->changed > 1 && i < layout->member_count; i++) {
        const struct layout_member *member = &layout->members[i];
        const unsigned at =
            member->weight == 0 && !member->removed && member->region == preflist->region
                ? list_add(&preflist->list, (uint16_t)i)
                : PREFLIST_MAX;

        if (at < PREFLIST_MAX && member->id == cluster->env->config.node_id)
            preflist->self = (int)at;
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The answers to `locate` and `layout`. Clients route by them, so they show this node's region,
 * and the addresses that belong to the kind of port through which the client has come. */
#include "node/status/status.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static const char *client_address(const struct node *node, const struct client *client, uint64_t id)
{
    const struct cluster_member *gossiped = cluster_find(&node->cluster, id);

    return gossiped ? member_client_address(&gossiped->meta, client->internal) : "";
}

/* Packs the client address of the member's loop that has the partition. */
static void pack_loop_address(const struct node *node, const struct client *client, uint64_t id,
                              unsigned partition, struct buffer *buffer)
{
    const struct cluster_member *gossiped = cluster_find(&node->cluster, id);
    const char *first = client_address(node, client, id);
    const char *colon = gossiped ? strrchr(first, ':') : NULL;
    char address[MEMBER_CLIENT_SIZE_MAX + 8];
    uint64_t port;

    assert(!gossiped || gossiped->meta.loops > 0);
    if (!colon) {
        pack_entry_str(buffer, "address", first);
        return;
    }
    port = strtoul(colon + 1, NULL, 10) +
           (uint64_t)(partition % gossiped->meta.loops) * gossiped->meta.port_step;
    (void)snprintf(address, sizeof(address), "%.*s:%" PRIu64, (int)(colon - first), first, port);
    pack_entry_str(buffer, "address", address);
}

static void pack_locations(const struct node *node, const struct client *client,
                           const struct key_preflist *preflist, unsigned from, unsigned to,
                           struct buffer *buffer)
{
    assert(from <= to && to <= preflist->list.count);
    pack_array(buffer, to - from);
    for (unsigned i = from; i < to; i++) {
        const struct layout_member *member = preflist_member(preflist, i);

        pack_map(buffer, 5);
        pack_entry_uint(buffer, "id", member->id);
        pack_entry_str(buffer, "name", member->name);
        pack_entry_str(buffer, "zone", member->zone);
        pack_loop_address(node, client, member->id, preflist->partition, buffer);
        pack_entry_str(buffer, "state", status_state_of(node, member->id));
    }
}

static void pack_other_owners(const struct node *node, const struct client *client,
                              struct key_preflist preflist, struct buffer *buffer)
{
    const struct layout *layout = node->cluster.layout;
    const unsigned own = preflist.region;
    size_t map;

    pack_str(buffer, "regions");
    map = pack_map_begin(buffer);
    for (unsigned i = 0; i < layout->region_count; i++) {
        if (i == own || layout->regions[i].owner_count == 0)
            continue;
        cluster_preflist_in(&node->cluster, &preflist, i);
        pack_str(buffer, layout->regions[i].name);
        pack_locations(node, client, &preflist, 0, preflist.list.owner_count, buffer);
    }
    pack_map_end(buffer, map);
}

void status_pack_locate(const struct node *node, const struct client *client, struct bytes bucket,
                        struct bytes key, bool of_register, struct buffer *buffer)
{
    struct key_preflist preflist;

    assert(node->cluster.epoch);
    if (of_register)
        cluster_register_preflist(&node->cluster, node->cluster.epoch, bucket, key, &preflist);
    else
        cluster_preflist(&node->cluster, node->cluster.epoch, bucket, key, &preflist);
    pack_map(buffer, 7);
    pack_entry_uint(buffer, "partition", preflist.partition);
    pack_entry_uint(buffer, "position", preflist.position);
    pack_str(buffer, "owners");
    pack_locations(node, client, &preflist, 0, preflist.list.owner_count, buffer);
    pack_str(buffer, "fallbacks");
    pack_locations(node, client, &preflist, preflist.list.owner_count, preflist.list.count, buffer);
    pack_entry_uint(buffer, "layout", node->cluster.layout->digest);
    pack_entry_str(buffer, "region", node->cluster.layout->regions[preflist.region].name);
    pack_other_owners(node, client, preflist, buffer);
}

/* Packs the owners of each partition, as indexes into the list of this region's members. */
static void pack_owner_table(const struct layout *layout, unsigned region, struct buffer *buffer)
{
    CLEANUP(buffer_fini) struct buffer table = {0};
    unsigned numbers[LAYOUT_MEMBERS_MAX] = {0};

    for (unsigned i = 1; i < layout->member_count; i++)
        numbers[i] = numbers[i - 1] + (layout->members[i - 1].region == region);
    for (unsigned p = 0; p < layout->parameters.partitions; p++) {
        const uint16_t *owners = layout_region_owners(layout, region, p);

        for (unsigned k = 0; k < layout->regions[region].owner_count; k++) {
            buffer_append_u8(&table, (uint8_t)(numbers[owners[k]] >> 8));
            buffer_append_u8(&table, (uint8_t)numbers[owners[k]]);
        }
    }
    pack_entry_bin(buffer, "owners", buffer_bytes(&table));
}

/* The port of each loop. Partition p belongs to loop p modulo their number. */
static void pack_loops(const struct node *node, const struct client *client, uint64_t id,
                       struct buffer *buffer)
{
    const struct cluster_member *gossiped = cluster_find(&node->cluster, id);
    const char *first = client_address(node, client, id);
    const char *colon = gossiped ? strrchr(first, ':') : NULL;
    uint64_t port = colon ? strtoul(colon + 1, NULL, 10) : 0;

    pack_entry_array(buffer, "ports", colon ? gossiped->meta.loops : 0);
    for (unsigned i = 0; colon && i < gossiped->meta.loops; i++)
        pack_uint(buffer, port + (uint64_t)i * gossiped->meta.port_step);
}

static void pack_members(const struct node *node, const struct client *client,
                         struct buffer *buffer)
{
    const struct layout *layout = node->cluster.layout;
    unsigned count = 0;

    for (unsigned i = 0; i < layout->member_count; i++)
        count += layout->members[i].region == node->cluster.region;
    pack_entry_array(buffer, "members", count);
    for (unsigned i = 0; i < layout->member_count; i++) {
        const struct layout_member *member = &layout->members[i];

        if (member->region != node->cluster.region)
            continue;
        pack_map(buffer, 8);
        pack_entry_uint(buffer, "id", member->id);
        pack_entry_str(buffer, "name", member->name);
        pack_entry_str(buffer, "zone", member->zone);
        pack_entry_uint(buffer, "weight", member->weight);
        pack_loops(node, client, member->id, buffer);
        pack_entry_str(buffer, "address", client_address(node, client, member->id));
        pack_entry_str(buffer, "state", status_state_of(node, member->id));
        pack_entry_bool(buffer, "removed", member->removed);
    }
}

static bool takes_clients(const struct node *node, const struct client *client, unsigned member,
                          unsigned region)
{
    const struct layout_member *each = &node->cluster.layout->members[member];

    return each->region == region && !each->removed && client_address(node, client, each->id)[0];
}

static void pack_addresses(const struct node *node, const struct client *client, unsigned region,
                           struct buffer *buffer)
{
    const struct layout *layout = node->cluster.layout;
    unsigned count = 0;

    for (unsigned i = 0; i < layout->member_count; i++)
        count += takes_clients(node, client, i, region);
    pack_entry_array(buffer, layout->regions[region].name, count);
    for (unsigned i = 0; i < layout->member_count; i++)
        if (takes_clients(node, client, i, region))
            pack_str(buffer, client_address(node, client, layout->members[i].id));
}

static void pack_other_regions(const struct node *node, const struct client *client,
                               struct buffer *buffer)
{
    const struct cluster *cluster = &node->cluster;
    size_t map;

    pack_str(buffer, "regions");
    map = pack_map_begin(buffer);
    for (unsigned i = 0; i < cluster->layout->region_count; i++)
        if (i != cluster->region && epoch_region_serves(cluster->epoch, i))
            pack_addresses(node, client, i, buffer);
    pack_map_end(buffer, map);
}

static void pack_groups(const struct groups *groups, const struct auth_token *token,
                        struct buffer *buffer)
{
    unsigned count = 0;

    for (unsigned i = 0; i < groups->count; i++)
        count += auth_sees(token, grouped_bucket_name(&groups->at[i]));
    pack_entry_array(buffer, "groups", count);
    for (unsigned i = 0; i < groups->count; i++) {
        if (!auth_sees(token, grouped_bucket_name(&groups->at[i])))
            continue;
        pack_map(buffer, 2);
        pack_entry_bin(buffer, "bucket", grouped_bucket_name(&groups->at[i]));
        pack_entry_bin(buffer, "separator", bytes_of(&groups->at[i].separator, 1));
    }
}

void status_pack_layout(const struct node *node, const struct client *client, bool other_regions,
                        struct buffer *buffer)
{
    const struct layout *layout = node->cluster.layout;
    const struct layout_region *region = &layout->regions[node->cluster.region];
    const size_t map = pack_map_begin(buffer);

    pack_entry_uint(buffer, "version", layout->version);
    pack_entry_uint(buffer, "digest", layout->digest);
    pack_entry_bin(buffer, "seed", bytes_of(layout->parameters.ring_seed, HASH_KEY_SIZE));
    pack_entry_uint(buffer, "partitions", layout->parameters.partitions);
    pack_entry_uint(buffer, "n_max", region->copies);
    pack_entry_uint(buffer, "owner_count", region->owner_count);
    pack_members(node, client, buffer);
    pack_owner_table(layout, node->cluster.region, buffer);
    pack_entry_str(buffer, "region", region->name);
    pack_groups(&node->cluster.epoch->groups, client_token(&node->clients, client), buffer);
    if (other_regions)
        pack_other_regions(node, client, buffer);
    pack_map_end(buffer, map);
}

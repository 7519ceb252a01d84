/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/route.h"

#include "proto/base/bits.h"
#include "proto/base/memory.h"
#include "proto/base/partition.h"
#include "proto/model/register.h"
#include "proto/msgpack/tree.h"

#include <stdio.h>

void route_fini(struct route *route)
{
    mem_free(route->nodes);
    mem_free(route->owners);
    groups_fini(&route->groups);
    *route = (struct route){0};
}

static bool decode_numbers(struct route *route, const msgpack_object *map)
{
    uint64_t partitions, owner_count;
    struct bytes seed;

    if (!unpack_uint(unpack_find(map, "version"), UINT64_MAX, &route->version) ||
        !unpack_uint(unpack_find(map, "digest"), UINT64_MAX, &route->digest) ||
        !unpack_uint(unpack_find(map, "partitions"), ROUTE_PARTITIONS_MAX, &partitions) ||
        !unpack_uint(unpack_find(map, "owner_count"), ROUTE_OWNERS_MAX, &owner_count) ||
        !unpack_bytes(unpack_find(map, "seed"), &seed))
        return false;
    if (BITS_COUNT(partitions) != 1 || owner_count == 0 || seed.size != sizeof(route->ring_seed))
        return false;
    route->partitions = (unsigned)partitions;
    route->owner_count = (unsigned)owner_count;
    memcpy(route->ring_seed, seed.data, seed.size);
    return true;
}

/* The range of route->nodes that holds one member's loops. */
struct loops {
    unsigned first, count;
};

/* Finds the ports of a member's loops. `ret_ports` is NULL for a member with a single loop. Returns
 * false if there are too many. */
static bool find_ports(const msgpack_object *member, const msgpack_object_array **ret_ports)
{
    const msgpack_object *ports = unpack_find(member, "ports");

    *ret_ports = NULL;
    if (!ports || ports->type != MSGPACK_OBJECT_ARRAY || ports->via.array.size < 2)
        return true;
    *ret_ports = &ports->via.array;
    return ports->via.array.size <= ROUTE_LOOPS_MAX;
}

/* Sets the address of one loop: the member's host with `port`, or the member's address if `port` is
 * NULL. The address stays empty if it is malformed or too long. */
static void set_address(struct route_node *node, struct bytes address, const msgpack_object *port)
{
    const uint8_t *colon = address.size ? memrchr(address.data, ':', address.size) : NULL;
    uint64_t number = 0;
    int size;

    node->endpoint = -1;
    if (address.size == 0 || address.size >= sizeof(node->address) ||
        (port && (!colon || !unpack_uint(port, UINT16_MAX, &number))))
        return;
    if (!port) {
        memcpy(node->address, address.data, address.size);
        return;
    }
    size = snprintf(node->address, sizeof(node->address), "%.*s:%u", (int)(colon - address.data),
                    (const char *)address.data, (unsigned)number);
    if (size < 0 || (size_t)size >= sizeof(node->address))
        node->address[0] = '\0';
}

/* A member without a usable address cannot be asked, but still gets its entries, so that the
 * indexes of the owners stay valid. */
static bool decode_nodes(struct route *route, const msgpack_object_array *members, const char *zone,
                         struct loops *ret_loops)
{
    for (unsigned i = 0; i < members->size; i++) {
        const msgpack_object_array *ports;
        struct bytes address, told;
        const bool has_zone = unpack_bytes(unpack_find(&members->ptr[i], "zone"), &told);
        const bool near = zone[0] && has_zone && bytes_equal(told, bytes_of_string(zone));

        if (!find_ports(&members->ptr[i], &ports))
            return false;
        if (ports && route->node_count + ports->size + members->size - i > ROUTE_NODES_MAX)
            ports = NULL; /* the member forwards requests to its other loops */
        ret_loops[i] = (struct loops){route->node_count, ports ? ports->size : 1};
        route->node_count += ret_loops[i].count;
        if (!unpack_bytes(unpack_find(&members->ptr[i], "address"), &address))
            address = bytes_of(NULL, 0);
        route->nodes = mem_resize(route->nodes, route->node_count, sizeof(*route->nodes));
        for (unsigned loop = 0; loop < ret_loops[i].count; loop++) {
            struct route_node *node = &route->nodes[ret_loops[i].first + loop];

            *node = (struct route_node){.near = near, .zone = has_zone ? digest64(told) : 0};
            set_address(node, address, ports ? &ports->ptr[loop] : NULL);
        }
    }
    return true;
}

static bool decode_owners(struct route *route, const msgpack_object *map, const struct loops *loops,
                          unsigned members)
{
    const size_t count = (size_t)route->partitions * route->owner_count;
    struct bytes packed;

    if (!unpack_bytes(unpack_find(map, "owners"), &packed) ||
        packed.size != count * sizeof(uint16_t))
        return false;
    route->owners = mem_alloc(packed.size);
    for (size_t i = 0; i < count; i++) {
        unsigned member = (unsigned)(packed.data[2 * i] << 8 | packed.data[2 * i + 1]);
        unsigned partition = (unsigned)(i / route->owner_count);

        if (member >= members)
            return false;
        route->owners[i] = (uint16_t)(loops[member].first + partition % loops[member].count);
    }
    return true;
}

static bool decode_members(struct route *route, const msgpack_object *map, const char *zone)
{
    const msgpack_object *members = unpack_find(map, "members");
    CLEANUP(mem_freep) struct loops *loops = NULL;

    if (!members || members->type != MSGPACK_OBJECT_ARRAY || members->via.array.size == 0 ||
        members->via.array.size > ROUTE_NODES_MAX)
        return false;
    loops = mem_alloc(members->via.array.size * sizeof(*loops));
    route->member_count = members->via.array.size;
    return decode_nodes(route, &members->via.array, zone, loops) &&
           decode_owners(route, map, loops, members->via.array.size);
}

static bool decode_groups(struct route *route, const msgpack_object *groups)
{
    if (!groups)
        return true;
    if (groups->type != MSGPACK_OBJECT_ARRAY || groups->via.array.size > GROUPED_BUCKETS_MAX)
        return false;
    for (unsigned i = 0; i < groups->via.array.size; i++) {
        const msgpack_object *entry = &groups->via.array.ptr[i];
        struct grouped_bucket bucket;
        struct bytes name, separator;

        if (!unpack_bytes(unpack_find(entry, "bucket"), &name) ||
            !unpack_bytes(unpack_find(entry, "separator"), &separator) || name.size == 0 ||
            name.size > BUCKET_SIZE_MAX || separator.size != 1)
            return false;
        bucket = grouped_bucket_of(name, separator.data[0]);
        groups_add(&route->groups, &bucket);
    }
    return true;
}

int route_decode_for(struct route *route, struct bytes result, const char *zone)
{
    CLEANUP(unpacked_fini) struct unpacked unpacked;
    CLEANUP(route_fini) struct route decoded = {0};

    if (!unpack(&unpacked, result, &scan_answer) || !decode_numbers(&decoded, &unpacked.root) ||
        !decode_members(&decoded, &unpacked.root, zone) ||
        !decode_groups(&decoded, unpack_find(&unpacked.root, "groups")))
        return ROUTE_E_MALFORMED;
    route_fini(route);
    *route = decoded;
    decoded = (struct route){0};
    return 0;
}

const uint16_t *route_owners(const struct route *route, struct bytes bucket, struct bytes key)
{
    size_t partition;

    assert(route->partitions > 0);
    partition = partition_of(
        groups_position(&route->groups, route->ring_seed, route->partitions, bucket, key),
        route->partitions);
    assert(partition < route->partitions);
    return &route->owners[partition * route->owner_count];
}

const uint16_t *route_register_owners(const struct route *route, struct bytes bucket,
                                      struct bytes key)
{
    uint8_t room[REGISTER_NAME_SIZE_MAX];

    return route_owners(route, bytes_of(NULL, 0), register_name(bucket, key, room));
}

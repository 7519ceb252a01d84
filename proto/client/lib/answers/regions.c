/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the counts for each region from a reply, and the region that has caused a failure. */
#include "proto/client/shoal.h"
#include "proto/msgpack/tree.h"

static bool unpack_reply(const struct shoal_reply *reply, struct unpacked *ret_unpacked)
{
    return reply && reply->result.size > 0 &&
           unpack_part(ret_unpacked, bytes_of(reply->result.data, reply->result.size));
}

/* Replaces control characters, because the name comes from the network and is shown to people. */
static void copy_printable(const msgpack_object *object, char ret_name[static SHOAL_REGION_SIZE])
{
    struct bytes name;

    memset(ret_name, 0, SHOAL_REGION_SIZE);
    if (!unpack_bytes(object, &name))
        return;
    for (size_t i = 0; i < name.size && i < SHOAL_REGION_SIZE - 1; i++)
        ret_name[i] = name.data[i] < 0x20 || name.data[i] == 0x7f ? '?' : (char)name.data[i];
}

static int find_count(const msgpack_object *map, const char *key)
{
    uint64_t value;

    return unpack_uint(unpack_find(map, key), INT32_MAX, &value) ? (int)value : -1;
}

struct shoal_regions shoal_regions_of(const struct shoal_reply *reply)
{
    CLEANUP(unpacked_fini) struct unpacked unpacked = {0};
    struct shoal_regions found = {0};
    const msgpack_object *map;

    if (!unpack_reply(reply, &unpacked))
        return found;
    if (reply->failed)
        copy_printable(unpack_find(&unpacked.root, "region"), found.cause);
    map = unpack_find(&unpacked.root, "regions");
    if (!map || map->type != MSGPACK_OBJECT_MAP)
        return found;
    found.count = MIN(map->via.map.size, SHOAL_REGIONS_MAX);
    for (unsigned i = 0; i < found.count; i++) {
        const msgpack_object *counts = &map->via.map.ptr[i].val;

        copy_printable(&map->via.map.ptr[i].key, found.at[i].name);
        found.at[i].counts = (struct shoal_counts){.owners = find_count(counts, "owners"),
                                                   .fallbacks = find_count(counts, "fallbacks"),
                                                   .unknown = -1,
                                                   .durable = find_count(counts, "durable")};
    }
    return found;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/msgpack/tree.h"

#include "proto/base/memory.h"

/* A request with options has about 20 values of 24 bytes each, so it fits in one chunk. The chunk
 * is small enough for glibc's per-thread cache, which serves up to 1,032 bytes. */
enum { ZONE_CHUNK_SIZE = 960 };

bool unpack(struct unpacked *unpacked, struct bytes bytes, const struct scan_limits *limits)
{
    *unpacked = (struct unpacked){0};
    return packed_whole(bytes, limits) && unpack_part(unpacked, bytes);
}

bool unpack_part(struct unpacked *unpacked, struct bytes bytes)
{
    size_t at = 0;

    *unpacked = (struct unpacked){0};
    if (!msgpack_zone_init(&unpacked->zone, ZONE_CHUNK_SIZE))
        mem_refused(ZONE_CHUNK_SIZE);
    unpacked->used = true;
    return msgpack_unpack((const char *)bytes.data, bytes.size, &at, &unpacked->zone,
                          &unpacked->root) == MSGPACK_UNPACK_SUCCESS &&
           at == bytes.size;
}

void unpacked_fini(struct unpacked *unpacked)
{
    if (unpacked->used)
        msgpack_zone_destroy(&unpacked->zone);
    *unpacked = (struct unpacked){0};
}

bool unpack_bytes(const msgpack_object *object, struct bytes *ret_bytes)
{
    if (object && object->type == MSGPACK_OBJECT_BIN)
        *ret_bytes = bytes_of(object->via.bin.ptr, object->via.bin.size);
    else if (object && object->type == MSGPACK_OBJECT_STR)
        *ret_bytes = bytes_of(object->via.str.ptr, object->via.str.size);
    else
        return false;
    return true;
}

bool unpack_uint(const msgpack_object *object, uint64_t max, uint64_t *ret_value)
{
    if (!object || object->type != MSGPACK_OBJECT_POSITIVE_INTEGER || object->via.u64 > max)
        return false;
    *ret_value = object->via.u64;
    return true;
}

const msgpack_object *unpack_find(const msgpack_object *map, const char *key)
{
    const struct bytes wanted = bytes_of_string(key);
    struct bytes found;

    if (!map || map->type != MSGPACK_OBJECT_MAP)
        return NULL;
    for (uint32_t i = 0; i < map->via.map.size; i++) {
        const msgpack_object_kv *entry = &map->via.map.ptr[i];

        /* Each reply is searched a dozen times, and most keys differ in their size. */
        if (entry->key.type == MSGPACK_OBJECT_STR && entry->key.via.str.size != wanted.size)
            continue;
        if (unpack_bytes(&entry->key, &found) && bytes_equal(found, wanted))
            return &entry->val;
    }
    return NULL;
}

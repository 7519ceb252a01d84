/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/wire/rpc_whole.h"

#include "proto/base/memory.h"
#include "proto/msgpack/read.h"
#include "proto/wire/rpc.h"

#include <stdlib.h>

static bool has_number(unsigned kind)
{
    return kind_is_counter(kind) || kind == ITEM_LIFETIME;
}

void rpc_whole_pack(const struct item *part, struct buffer *buffer)
{
    pack_array(buffer, 4);
    pack_uint(buffer, part->kind);
    pack_bin(buffer, part->name);
    if (has_number(part->kind))
        pack_int(buffer, part->count);
    else
        pack_bin(buffer, part->value);
    pack_uint(buffer, part->expires_ms);
}

static bool take_part(struct reader *reader, struct item *ret_part)
{
    struct packed head, number;
    uint64_t kind;

    if (!packed_next(reader, &head) || head.type != PACKED_ARRAY || head.number != 4 ||
        !packed_uint(reader, WHOLE_LAST_WRITE, &kind))
        return false;
    *ret_part = (struct item){.kind = (enum item_kind)kind};
    if (!packed_bytes(reader, &ret_part->name))
        return false;
    if (has_number(ret_part->kind)
            ? !packed_next(reader, &number) || !packed_to_int(&number, &ret_part->count)
            : !packed_bytes(reader, &ret_part->value))
        return false;
    return packed_uint(reader, RPC_TIME_MAX, &ret_part->expires_ms);
}

static const char *check_part(const struct item *part)
{
    const bool has_name = part->kind >= ITEM_ELEMENT && part->kind <= ITEM_MAP_COUNTER;

    if (part->name.size > (has_name ? ITEM_NAME_SIZE_MAX : 0))
        return "only elements and fields have a name, of up to 1,024 bytes";
    if (part->kind == ITEM_ELEMENT && part->value.size > 0)
        return "an element has no value";
    if (part->kind == ITEM_LIFETIME && (part->count < 1 || (uint64_t)part->count > TTL_MS_MAX))
        return "the key's lifetime must be between a millisecond and 100 years";
    return NULL;
}

/* Appends an item. The array's capacity is not stored: it is the count, rounded up to a power of
 * two. */
static void append(struct items *items, const struct item *item)
{
    if ((items->count & (items->count - 1)) == 0)
        items->at = mem_resize(items->at, MAX(2 * items->count, 1U), sizeof(*item));
    items->at[items->count++] = *item;
}

/* Orders items by kind and name. Only a counter's time windows may share both; they are ordered by
 * expiry, and a window that never expires comes last. */
static int item_order(const void *one, const void *other)
{
    const struct item *a = one, *b = other;
    const int order =
        a->kind != b->kind ? (int)a->kind - (int)b->kind : bytes_compare(a->name, b->name);

    if (order || !kind_is_counter(a->kind))
        return order;
    return (a->expires_ms - 1 > b->expires_ms - 1) - (a->expires_ms - 1 < b->expires_ms - 1);
}

static bool has_expired(const struct item *part, uint64_t wall_ms)
{
    return part->expires_ms != 0 && part->expires_ms <= wall_ms;
}

const char *rpc_whole_decode(struct bytes bytes, uint64_t wall_ms, struct whole_key *ret_key)
{
    struct items *items = &ret_key->items;
    struct reader reader = {.rest = bytes};
    unsigned last_writes = 0;

    for (struct item part; reader.rest.size > 0;) {
        const char *fault = take_part(&reader, &part)
                                ? check_part(&part)
                                : "each part must be [kind, name, bytes or number, expires_ms]";

        if (fault)
            return fault;
        last_writes += (unsigned)part.kind == WHOLE_LAST_WRITE;
        if (part.kind == ITEM_LIFETIME)
            ret_key->lifetime = part;
        else if (has_expired(&part, wall_ms))
            continue;
        else if ((unsigned)part.kind == WHOLE_VALUE || (unsigned)part.kind == WHOLE_LAST_WRITE)
            append(&ret_key->values, &part);
        else
            append(items, &part);
        if (ret_key->values.count > OBJECT_VERSIONS_MAX || items->count >= OBJECT_ITEMS_MAX)
            return "it has more values or items than a key can hold";
    }
    if (has_expired(&ret_key->lifetime, wall_ms) || items->count == 0) {
        items->count = 0;
        ret_key->lifetime = (struct item){0};
    }
    if (items->count > 1)
        qsort(items->at, items->count, sizeof(*items->at), item_order);
    for (unsigned i = 1; i < items->count; i++) {
        if (item_order(&items->at[i - 1], &items->at[i]) == 0)
            return "it has an item twice";
    }
    return last_writes > 1 ? "only one value may be a last write" : NULL;
}

void whole_key_fini(struct whole_key *key)
{
    items_fini(&key->values);
    items_fini(&key->items);
}

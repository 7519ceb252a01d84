/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/wire/rpc_change.h"

struct walk {
    struct reader reader;
    struct rpc_change summary;
    struct item_changes *changes; /* NULL: the change is only checked */
    struct rpc_refusal *refusal;
    int64_t amount; /* the amount that was read last */
    uint64_t items;
};

enum part { PART_ADD, PART_REMOVE, PART_SET, PART_COUNT };

static const char *const part_names[PART_COUNT] = {"add", "remove", "set"};

static int next(struct walk *walk, struct packed *ret_value)
{
    if (packed_next(&walk->reader, ret_value))
        return 0;
    return rpc_refuse(walk->refusal, RPC_BAD_REQUEST,
                      "the change's bytes are not a whole MessagePack map");
}

static int next_bytes(struct walk *walk, const char *what, size_t size_max, struct bytes *ret_bytes)
{
    struct packed value;
    const int r = next(walk, &value);

    if (r)
        return r;
    if (!packed_is_bytes(&value))
        return rpc_refuse(walk->refusal, RPC_BAD_REQUEST, "%s must be bytes or a string; got %s",
                          what, packed_type_text(value.type));
    if (value.bytes.size > size_max)
        return rpc_refuse(walk->refusal, RPC_TOO_LARGE, "%s may have %zu bytes; got %zu", what,
                          size_max, value.bytes.size);
    *ret_bytes = value.bytes;
    return 0;
}

static int next_amount(struct walk *walk)
{
    struct packed value;
    const int r = next(walk, &value);

    return r ? r : rpc_decode_integer("the amount in 'add'", &value, &walk->amount, walk->refusal);
}

static int walk_item(struct walk *walk, enum item_kind adds)
{
    struct item_change change = {.adds = (uint8_t)adds, .removes = adds == 0};
    int r = 0;

    if (adds != ITEM_COUNTER) {
        r = next_bytes(walk, walk->summary.type == DATA_SET ? "an element" : "a field's name",
                       ITEM_NAME_SIZE_MAX, &change.name);
    }
    if (r == 0 && adds == ITEM_VALUE)
        r = next_bytes(walk, "a field's value", SIZE_MAX, &change.value);
    if (r == 0 && kind_is_counter(adds))
        r = next_amount(walk);
    if (r)
        return r;
    change.amount = walk->amount;
    walk->summary.removes |= change.removes;
    walk->summary.counts |= kind_is_counter(adds);
    walk->summary.adds |= adds == ITEM_ELEMENT || adds == ITEM_VALUE;
    if (walk->changes)
        item_changes_add(walk->changes, change);
    return 0;
}

/* Lua and PHP cannot tell an empty map from an empty array. */
static bool is_empty(const struct packed *value)
{
    return value->type == PACKED_NIL ||
           ((value->type == PACKED_ARRAY || value->type == PACKED_MAP) && value->number == 0);
}

static int walk_part(struct walk *walk, enum part part)
{
    const enum data_type type = walk->summary.type;
    const bool is_list = type == DATA_SET || part == PART_REMOVE;
    const enum item_kind adds = part == PART_REMOVE ? 0
                                : type == DATA_SET  ? ITEM_ELEMENT
                                : part == PART_SET  ? ITEM_VALUE
                                                    : ITEM_MAP_COUNTER;
    struct packed head;
    int r;

    if (type == DATA_COUNTER)
        return walk_item(walk, ITEM_COUNTER);
    r = next(walk, &head);
    if (r || is_empty(&head))
        return r;
    if (head.type != (is_list ? PACKED_ARRAY : PACKED_MAP)) {
        return rpc_refuse(walk->refusal, RPC_BAD_REQUEST, "'%s' of a %s must be %s; got %s",
                          part_names[part], data_type_name(type), is_list ? "an array" : "a map",
                          packed_type_text(head.type));
    }
    walk->items += head.number;
    if (walk->items > RPC_CHANGE_ITEMS_MAX) {
        return rpc_refuse(
            walk->refusal, RPC_TOO_LARGE,
            "a set or map may have %d items, and a change may name %d; got at least %llu",
            TYPED_ITEMS_MAX, RPC_CHANGE_ITEMS_MAX, (unsigned long long)walk->items);
    }
    for (uint64_t i = 0; i < head.number && r == 0; i++)
        r = walk_item(walk, adds);
    return r;
}

/* Reads the name of the change's next part. A counter accepts "add", a set also "remove", and a map
 * also "set". */
static int find_part(struct walk *walk, enum part *ret_part)
{
    static const char *const known[] = {[DATA_COUNTER] = "only 'add'; delete resets it",
                                        [DATA_SET] = "'add' and 'remove'",
                                        [DATA_MAP] = "'set', 'add' and 'remove'"};
    const enum data_type type = walk->summary.type;
    struct bytes name = {0};
    const int r = next_bytes(walk, "a key of the change", SIZE_MAX, &name);

    static_assert(DATA_COUNTER == 1 && DATA_SET == 2 && DATA_MAP == 3, "the number of parts");
    if (r)
        return r;
    for (unsigned part = 0; part < MIN((unsigned)type, PART_COUNT); part++) {
        *ret_part = part;
        if (bytes_equal(name, bytes_of_string(part_names[part])))
            return 0;
    }
    return rpc_refuse(walk->refusal, RPC_BAD_REQUEST, "the change of a %s has no '%s'; it takes %s",
                      data_type_name(type), rpc_quote(name).text, known[type]);
}

static int walk_change(struct walk *walk)
{
    struct packed map;
    unsigned given = 0;
    int r = next(walk, &map);

    if (r)
        return r;
    if (map.type != PACKED_MAP && !is_empty(&map))
        return rpc_refuse(walk->refusal, RPC_BAD_REQUEST, "the change must be a map; got %s",
                          packed_type_text(map.type));
    for (uint64_t i = 0; map.type == PACKED_MAP && i < map.number && r == 0; i++) {
        enum part part = PART_ADD;

        r = find_part(walk, &part);
        if (r)
            return r;
        if (given & 1U << part)
            return rpc_refuse(walk->refusal, RPC_BAD_REQUEST, "the change has '%s' twice",
                              part_names[part]);
        given |= 1U << part;
        r = walk_part(walk, part);
    }
    if (r == 0 && walk->summary.type == DATA_COUNTER && !given)
        return rpc_refuse(walk->refusal, RPC_BAD_REQUEST, "the change of a counter needs 'add'");
    if (r == 0 && walk->reader.rest.size > 0)
        return rpc_refuse(walk->refusal, RPC_BAD_REQUEST, "the change's bytes go on after its map");
    return r;
}

static int decode_type(struct reader *reader, struct rpc_change *ret_change,
                       struct rpc_refusal *ret_refusal)
{
    struct packed name;

    if (!packed_next(reader, &name))
        return RPC_E_GARBAGE;
    ret_change->type = (uint8_t)(packed_is_bytes(&name) ? data_type_of(name.bytes) : DATA_NONE);
    if (ret_change->type != DATA_NONE)
        return 0;
    return rpc_refuse(
        ret_refusal, RPC_BAD_REQUEST, "the type must be \"counter\", \"set\" or \"map\"; got %s",
        packed_is_bytes(&name) ? rpc_quote(name.bytes).text : packed_type_text(name.type));
}

int rpc_change_decode(struct reader *reader, struct rpc_request *request,
                      struct rpc_refusal *ret_refusal)
{
    struct walk walk = {.refusal = ret_refusal};
    int r = decode_type(reader, &walk.summary, ret_refusal);
    struct reader behind = *reader;

    if (r)
        return r;
    if (packed_bytes(&behind, &request->value))
        *reader = behind;
    else if (!packed_take(reader, &scan_request, &request->value))
        return RPC_E_GARBAGE;
    walk.reader.rest = request->value;
    r = walk_change(&walk);
    request->change = walk.summary;
    request->amount = walk.amount;
    return r;
}

void rpc_change_items(enum data_type type, struct bytes value, struct item_changes *changes)
{
    struct rpc_refusal refusal;
    struct walk walk = {.reader.rest = value,
                        .summary.type = (uint8_t)type,
                        .changes = changes,
                        .refusal = &refusal};
    int r;

    changes->count = 0;
    r = walk_change(&walk);
    assert(r == 0);
}

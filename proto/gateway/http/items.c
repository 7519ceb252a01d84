/* SPDX-License-Identifier: Apache-2.0
 *
 * Each item is converted to MessagePack, and then read by the nodes' own decoder. So that decoder
 * alone says which members exist, and which of them go together. */
#include "proto/gateway/http/items.h"

#include "proto/gateway/http/http.h"
#include "proto/msgpack/write.h"
#include "proto/wire/rpc_options.h"
#include "proto/wire/rpc_transaction.h"

static struct bytes text_of(const json_t *string)
{
    return bytes_of(json_string_value(string), json_string_length(string));
}

static bool pack_json_bytes(const json_t *json, struct buffer *packed)
{
    CLEANUP(buffer_fini) struct buffer decoded = {0};
    const json_t *base64 = json_object_get(json, "base64");

    if (json_is_string(json)) {
        pack_bin(packed, text_of(json));
        return true;
    }
    if (json_object_size(json) != 1 || !json_is_string(base64) ||
        !http_decode_base64(text_of(base64), &decoded))
        return false;
    pack_bin(packed, buffer_bytes(&decoded));
    return true;
}

static bool pack_json_integer(const json_t *json, struct buffer *packed)
{
    int64_t number = json_integer_value(json);

    if (!json_is_integer(json) && !text_to_integer(text_of(json), &number))
        return false;
    pack_int(packed, number);
    return true;
}

/* Packs a member's value. If that has the wrong type, it returns what it must be, and else NULL. */
static const char *pack_value(struct bytes name, const json_t *value, struct buffer *packed)
{
    if (http_words_contain("bucket key put", name))
        return pack_json_bytes(value, packed) ? NULL : "a string, or {\"base64\": \"...\"}";
    if (http_words_contain("add if_match min max ttl_ms", name)) {
        return pack_json_integer(value, packed)
                   ? NULL
                   : "an integer of 64 bits, or its digits in a string";
    }
    pack_bool(packed, json_is_true(value)); /* a flag; the decoder refuses false */
    return NULL;
}

static bool pack_item(struct json_items *items, json_t *item, unsigned index)
{
    if (!json_is_object(item))
        return !rpc_refuse(&items->why, RPC_BAD_REQUEST, "item %u must be an object", index);
    pack_map(&items->packed, (uint32_t)json_object_size(item));
    for (void *at = json_object_iter(item); at; at = json_object_iter_next(item, at)) {
        const struct bytes name = bytes_of_string(json_object_iter_key(at));
        const char *must_be;

        pack_bin(&items->packed, name);
        must_be = pack_value(name, json_object_iter_value(at), &items->packed);
        if (must_be) {
            return !rpc_refuse(&items->why, RPC_BAD_REQUEST, "'%s' of item %u must be %s",
                               rpc_quote(name).text, index, must_be);
        }
    }
    return true;
}

static struct shoal_bytes view_of(struct bytes bytes)
{
    return shoal_view(bytes.data, bytes.size);
}

static struct shoal_op op_of(const struct rpc_item *item)
{
    static const enum shoal_op_action actions[] = {[REGISTER_PUT] = SHOAL_OP_PUT,
                                                   [REGISTER_ADD] = SHOAL_OP_ADD,
                                                   [REGISTER_DELETE] = SHOAL_OP_DELETE,
                                                   [REGISTER_CHECK] = SHOAL_OP_CHECK};
    const struct register_request *write = &item->write;
    struct shoal_op op = {.action = actions[write->action],
                          .bucket = view_of(item->bucket),
                          .key = view_of(item->key),
                          .value = view_of(write->value),
                          .amount = write->amount,
                          .version = write->match,
                          .ttl_ms = write->keep_ttl ? SHOAL_TTL_KEEP : write->ttl_ms,
                          .has_min = write->min != INT64_MIN,
                          .has_max = write->max != INT64_MAX,
                          .hot = item->hot};

    op.min = op.has_min ? write->min : 0;
    op.max = op.has_max ? write->max : 0;
    if (write->condition == REGISTER_IF_EXISTS)
        op.condition = SHOAL_IF_EXISTS;
    if (write->condition == REGISTER_IF_MATCH)
        op.condition = SHOAL_IF_MATCH;
    return op;
}

static bool decode_item(struct json_items *items, struct reader *packed, enum rpc_method method,
                        unsigned index)
{
    struct rpc_item item;

    if (rpc_item_decode(packed, method, index, &item, &items->why) != 0)
        return false;
    if (method == RPC_REGISTER_COMMIT) {
        const struct shoal_op op = op_of(&item);

        buffer_append(&items->at, &op, sizeof(op));
    } else {
        const struct shoal_name name = {view_of(item.bucket), view_of(item.key)};

        buffer_append(&items->at, &name, sizeof(name));
    }
    return true;
}

bool json_items_read(struct json_items *items, const json_t *json, enum rpc_method method)
{
    const json_t *array = json_object_get(json, "items");
    struct reader packed;

    items->faulty = -1;
    if (!json_is_array(array) || json_object_size(json) != 1) {
        return !rpc_refuse(&items->why, RPC_BAD_REQUEST,
                           "a transaction is an object with the array 'items', and no other "
                           "member: {\"items\": [{\"bucket\": ..., \"key\": ...}]}");
    }
    items->count = json_array_size(array);
    for (unsigned i = 0; i < items->count; i++) {
        items->faulty = (int)i;
        if (!pack_item(items, json_array_get(array, i), i))
            return false;
    }
    packed = (struct reader){.rest = buffer_bytes(&items->packed)}; /* it moves no more */
    for (unsigned i = 0; i < items->count; i++) {
        items->faulty = (int)i;
        if (!decode_item(items, &packed, method, i))
            return false;
    }
    items->faulty = -1;
    return true;
}

void json_items_fini(struct json_items *items)
{
    buffer_fini(&items->at);
    buffer_fini(&items->packed);
}

struct shoal_commit_request json_items_commit(const struct json_items *items)
{
    return (struct shoal_commit_request){.size = sizeof(struct shoal_commit_request),
                                         .ops = (const void *)items->at.data,
                                         .op_count = items->count,
                                         .op_size = sizeof(struct shoal_op)};
}

struct shoal_snapshot_request json_items_snapshot(const struct json_items *items)
{
    return (struct shoal_snapshot_request){.size = sizeof(struct shoal_snapshot_request),
                                           .names = (const void *)items->at.data,
                                           .name_count = items->count,
                                           .name_size = sizeof(struct shoal_name)};
}

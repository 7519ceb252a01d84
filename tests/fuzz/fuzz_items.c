/* SPDX-License-Identifier: Apache-2.0
 *
 * The JSON of a commit or a snapshot, as the gateway and the tool read it. It is refused with a
 * readable message, or libshoal sends items that mean the same to a node, with every condition. */
#include "proto/base/utf8.h"
#include "proto/client/lib/transactions/requests.h"
#include "proto/gateway/http/items.h"
#include "proto/msgpack/read.h"
#include "proto/wire/rpc_transaction.h"

#include <stdlib.h>

static void must(bool holds)
{
    if (!holds)
        abort();
}

static bool are_equal(const struct rpc_item *first, const struct rpc_item *second)
{
    const struct register_request *a = &first->write, *b = &second->write;

    return bytes_equal(first->bucket, second->bucket) && bytes_equal(first->key, second->key) &&
           a->action == b->action && a->condition == b->condition && a->match == b->match &&
           bytes_equal(a->value, b->value) && a->ttl_ms == b->ttl_ms &&
           a->keep_ttl == b->keep_ttl && a->amount == b->amount && a->min == b->min &&
           a->max == b->max;
}

static void compare_with_sent(const struct json_items *items, const json_t *array,
                              const struct rpc_request *request)
{
    struct reader given = {.rest = buffer_bytes(&items->packed)}, sent = {.rest = request->value};
    struct rpc_refusal why;
    struct packed head;

    must(packed_next(&sent, &head) && head.number == json_array_size(array));
    for (unsigned i = 0; i < items->count; i++) {
        const json_t *item = json_array_get(array, i);
        struct rpc_item meant, got;

        must(rpc_item_decode(&given, request->method, i, &meant, &why) == 0 &&
             rpc_item_decode(&sent, request->method, i, &got, &why) == 0 &&
             are_equal(&meant, &got));
        must((got.write.condition != REGISTER_ALWAYS) ==
             (json_object_get(item, "if_match") || json_object_get(item, "if_absent") ||
              json_object_get(item, "if_exists")));
    }
}

static void read_as(const json_t *json, enum rpc_method method)
{
    CLEANUP(json_items_fini) struct json_items items = {0};
    CLEANUP(pending_fini) struct pending_table table;
    struct pending *pending = NULL;

    pending_init(&table);
    if (!json_items_read(&items, json, method)) {
        must(text_is_readable(items.why.message) && items.faulty < (int)items.count);
        return;
    }
    if (items.count == 0)
        return;
    if (method == RPC_REGISTER_COMMIT) {
        const struct shoal_commit_request commit = json_items_commit(&items);

        must(transactions_add_commit(&table, &commit, 0, &pending) == 0);
    } else {
        const struct shoal_snapshot_request snapshot = json_items_snapshot(&items);

        must(transactions_add_snapshot(&table, &snapshot, 0, &pending) == 0);
    }
    compare_with_sent(&items, json_object_get(json, "items"), &pending->request);
}

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    json_auto_t *json = json_loadb((const char *)data, size, ITEMS_JSON_FLAGS, NULL);

    read_as(json, RPC_REGISTER_COMMIT);
    read_as(json, RPC_REGISTER_SNAPSHOT);
    return 0;
}

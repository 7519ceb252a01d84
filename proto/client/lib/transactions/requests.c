/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/transactions/requests.h"

#include "proto/base/memory.h"
#include "proto/client/lib/sized.h"
#include "proto/client/lib/transactions/home.h"
#include "proto/client/lib/ttl.h"
#include "proto/msgpack/read.h"

#include <errno.h>

#define SIZE_UP_TO(type, member) (offsetof(type, member) + sizeof(((type *)NULL)->member))

/* The sizes in 0.15, which has brought these structs. A smaller size could cut off a condition. */
enum {
    OP_SIZE_MIN = SIZE_UP_TO(struct shoal_op, max),
    NAME_SIZE_MIN = SIZE_UP_TO(struct shoal_name, key),
    COMMIT_SIZE_MIN = SIZE_UP_TO(struct shoal_commit_request, tag),
    SNAPSHOT_SIZE_MIN = SIZE_UP_TO(struct shoal_snapshot_request, tag),
};

/* Above this size, the buffer of the items grows only if there is memory for it. */
enum { PACKED_SIZE_LARGE = 4 << 10 };

/* A program's array of ops or of names. */
struct items {
    const void *first;
    size_t count, size;
};

static struct bytes bytes_in(struct shoal_bytes view)
{
    return bytes_of(view.data, view.size);
}

static int check_op(const struct shoal_op *op)
{
    const struct shoal_register_request single = {.method = SHOAL_REGISTER_PUT,
                                                  .bucket = op->bucket,
                                                  .key = op->key,
                                                  .value = op->value,
                                                  .options = {.condition = op->condition,
                                                              .version = op->version,
                                                              .has_min = op->has_min,
                                                              .has_max = op->has_max,
                                                              .min = op->min,
                                                              .max = op->max}};
    struct shoal_request plain;

    if (op->action < SHOAL_OP_PUT || op->action > SHOAL_OP_CHECK)
        return SHOAL_E_ARGUMENT;
    if ((op->value.size && op->action != SHOAL_OP_PUT) ||
        (op->amount && op->action != SHOAL_OP_ADD))
        return SHOAL_E_OPTIONS;
    return pending_check_register(&single, &plain);
}

/* Copies and checks one item. A name is packed like a check without a condition. */
static int read_item(enum shoal_method method, struct items items, size_t index,
                     struct shoal_op *ret_op)
{
    const void *given = (const uint8_t *)items.first + index * items.size;
    struct shoal_name name = {0};
    int r;

    if (method == SHOAL_REGISTER_COMMIT) {
        r = sized_copy(given, items.size, OP_SIZE_MIN, ret_op, sizeof(*ret_op));
    } else {
        r = sized_copy(given, items.size, NAME_SIZE_MIN, &name, sizeof(name));
        *ret_op =
            (struct shoal_op){.action = SHOAL_OP_CHECK, .bucket = name.bucket, .key = name.key};
    }
    return r ? r : check_op(ret_op);
}

static void pack_op(const struct shoal_op *op, struct buffer *packed)
{
    struct map_writer map = pack_map_open(packed);

    if (op->hot)
        pack_bool(pack_key(&map, "hot"), true);
    pack_bin(pack_key(&map, "bucket"), bytes_in(op->bucket));
    pack_bin(pack_key(&map, "key"), bytes_in(op->key));
    if (op->action == SHOAL_OP_PUT)
        pack_bin(pack_key(&map, "put"), bytes_in(op->value));
    if (op->action == SHOAL_OP_ADD)
        pack_int(pack_key(&map, "add"), op->amount);
    if (op->action == SHOAL_OP_DELETE)
        pack_bool(pack_key(&map, "delete"), true);
    if (op->condition == SHOAL_IF_ABSENT)
        pack_bool(pack_key(&map, "if_absent"), true);
    if (op->condition == SHOAL_IF_EXISTS)
        pack_bool(pack_key(&map, "if_exists"), true);
    if (op->condition == SHOAL_IF_MATCH)
        pack_uint(pack_key(&map, "if_match"), op->version);
    if (op->has_min)
        pack_int(pack_key(&map, "min"), op->min);
    if (op->has_max)
        pack_int(pack_key(&map, "max"), op->max);
    if (op->ttl_ms == SHOAL_TTL_KEEP)
        pack_bool(pack_key(&map, "keep_ttl"), true);
    else if (op->ttl_ms)
        pack_uint(pack_key(&map, "ttl_ms"), op->ttl_ms);
    pack_map_close(&map);
}

/* This only bounds the memory. The limits of a transaction are the node's, and apply when it is
 * sent. */
static int check_room(size_t size)
{
    if (size > SHOAL_REQUEST_BYTES_MAX)
        return SHOAL_E_SIZE;
    return size <= PACKED_SIZE_LARGE || mem_available(2 * size) ? 0 : -ENOMEM;
}

static int find_home(enum shoal_method method, struct items items, struct home *home)
{
    if (!items.first || items.count == 0 || items.count > UINT32_MAX)
        return SHOAL_E_ARGUMENT;
    for (size_t i = 0; i < items.count; i++) {
        struct shoal_op op;
        const int r = read_item(method, items, i, &op);

        if (r)
            return r;
        home_consider(home, &op);
    }
    return 0;
}

/* Marks the item that home.h chooses. */
static int pack_items(enum shoal_method method, struct items items, const struct home *home,
                      struct buffer *packed)
{
    pack_array(packed, (uint32_t)items.count);
    for (size_t i = 0; i < items.count; i++) {
        struct shoal_op op;
        int r = read_item(method, items, i, &op);

        if (r == 0)
            r = check_room(packed->size + op.value.size);
        if (r)
            return r;
        op.hot |= op.action == SHOAL_OP_ADD && home_marks_add(home);
        pack_op(&op, packed);
    }
    return 0;
}

/* `whole` has the options of the transaction, and gets the name of its home. */
static int add(struct pending_table *table, enum shoal_method method, struct items items,
               struct shoal_register_request *whole, uint64_t now_us, struct pending **ret_pending)
{
    CLEANUP(buffer_fini) struct buffer packed = {0};
    struct home home = {0};
    struct shoal_request plain;
    struct bytes copy;
    int r = find_home(method, items, &home);

    if (r == 0)
        r = pack_items(method, items, &home, &packed);
    whole->bucket = home_op(&home)->bucket;
    whole->key = home_op(&home)->key;
    if (r == 0)
        r = pending_check_register(whole, &plain);
    if (r)
        return r;
    plain.method = method;
    copy = buffer_bytes(&packed);
    r = pending_add_further(table, &plain, &copy, 1, now_us, ret_pending);
    if (r)
        return r;
    (*ret_pending)->request.value = copy;
    (*ret_pending)->read = READ_NONE;
    (*ret_pending)->has_hot_item = home_marks_add(&home) || home.last.hot;
    return 0;
}

int transactions_add_commit(struct pending_table *table, const struct shoal_commit_request *given,
                            uint64_t now_us, struct pending **ret_pending)
{
    struct shoal_commit_request request;
    struct shoal_register_request home;
    const int r =
        sized_copy(given, given ? given->size : 0, COMMIT_SIZE_MIN, &request, sizeof(request));

    if (r)
        return r;
    home = (struct shoal_register_request){.method = SHOAL_REGISTER_PUT,
                                           .options.timeout_ms = request.timeout_ms,
                                           .tag = request.tag,
                                           .once = request.once};
    memcpy(home.options.retry_of, request.retry_of, SHOAL_REQUEST_ID_SIZE);
    return add(table, SHOAL_REGISTER_COMMIT,
               (struct items){request.ops, request.op_count, request.op_size}, &home, now_us,
               ret_pending);
}

int transactions_check_ops(const struct shoal_commit_request *given,
                           int (*check)(const void *context, const struct shoal_op *op),
                           const void *context)
{
    struct shoal_commit_request request;
    struct shoal_op op;

    if (sized_copy(given, given ? given->size : 0, COMMIT_SIZE_MIN, &request, sizeof(request)) ||
        !request.ops || request.op_count > UINT32_MAX)
        return 0;
    for (size_t i = 0; i < request.op_count; i++) {
        const struct items ops = {request.ops, request.op_count, request.op_size};
        int r;

        if (read_item(SHOAL_REGISTER_COMMIT, ops, i, &op))
            return 0;
        r = check(context, &op);
        if (r)
            return r;
    }
    return 0;
}

int transactions_add_snapshot(struct pending_table *table,
                              const struct shoal_snapshot_request *given, uint64_t now_us,
                              struct pending **ret_pending)
{
    struct shoal_snapshot_request request;
    struct shoal_register_request home;
    const int r =
        sized_copy(given, given ? given->size : 0, SNAPSHOT_SIZE_MIN, &request, sizeof(request));

    if (r)
        return r;
    home = (struct shoal_register_request){.method = SHOAL_REGISTER_GET,
                                           .options.timeout_ms = request.timeout_ms,
                                           .tag = request.tag,
                                           .once = request.once};
    return add(table, SHOAL_REGISTER_SNAPSHOT,
               (struct items){request.names, request.name_count, request.name_size}, &home, now_us,
               ret_pending);
}

uint64_t transactions_item_count(const struct pending *pending)
{
    struct reader items = {.rest = pending->request.value};
    struct packed array;

    return packed_next(&items, &array) ? array.number : 0;
}

static int check_ttl(const void *now_ms, const struct shoal_op *op)
{
    return ttl_looks_like_unix_time(op->ttl_ms, *(const uint64_t *)now_ms) ? SHOAL_E_TTL : 0;
}

bool transactions_have_unix_time(const struct shoal_commit_request *given, uint64_t now_ms)
{
    return transactions_check_ops(given, check_ttl, &now_ms) != 0;
}

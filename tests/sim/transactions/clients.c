/* SPDX-License-Identifier: Apache-2.0
 *
 * Draws and encodes transactions, and reads their answers. register_clients.c sends and repeats
 * them, and takes the home's item for the whole request. */
#include "proto/msgpack/write.h"
#include "tests/sim/world/cluster.h"

enum { BEAT_US_MAX = 20000, HOT_PER_MILLION = 250000 };

void transactions_init(struct sim_cluster *cluster)
{
    static const uint32_t shares[] = {200000, 500000, 900000}, echoes[] = {0, 20000, 100000};
    struct registers *registers = &cluster->registers;

    transactions_watch_steps(cluster->options.transactions ? cluster : NULL);
    if (!cluster->options.transactions)
        return;
    registers->style.keys = REGISTER_KEYS;
    if (cluster->options.scripted) {
        if (cluster->options.regions > 0) /* a request cannot be passed to a doubted owner */
            registers->style.rival_per_million = 0;
        return;
    }
    /* Transactions must overlap often. */
    registers->style.beat_us = MIN(registers->style.beat_us, BEAT_US_MAX);
    registers->style.get_per_million /= 2;
    registers->style.keys -= prng_chance(&registers->prng, 250000);
    cluster->transactions.per_million = shares[prng_below(&registers->prng, ARRAY_SIZE(shares))];
    cluster->transactions.echo_per_million =
        echoes[prng_below(&registers->prng, ARRAY_SIZE(echoes))];
}

void sim_transactions_fini(struct sim_transactions *transactions)
{
    buffer_fini(&transactions->all);
    map_fini(&transactions->attempts);
    for (unsigned key = 0; key < REGISTER_KEYS; key++)
        for (unsigned kind = 0; kind < SIM_STEP_KINDS; kind++)
            buffer_fini(&transactions->steps[key][kind].last);
}

/* --- requests ------------------------------------------------------------------------------- */

/* Makes a drawn single request fit into a commit. Without fewer conditions, few would succeed. */
static void make_item(struct prng *prng, uint64_t seen, struct history_op *op)
{
    op->after_version = op->rival_version = 0;
    if (op->method == RPC_REGISTER_GET || op->method == RPC_REGISTER_TOUCH) {
        op->method = HISTORY_CHECK;
        op->condition = seen > 0 ? HISTORY_IF_EXISTS : HISTORY_IF_ABSENT;
        op->ttl_ms = 0;
        if (prng_chance(prng, 400000)) {
            op->condition = HISTORY_IF_MATCH;
            op->match = seen;
        }
    } else if (prng_chance(prng, 500000)) {
        op->condition = HISTORY_ALWAYS;
    }
}

bool transactions_draw_and_issue(struct sim_cluster *cluster, unsigned client)
{
    struct registers *registers = &cluster->registers;
    struct prng *prng = &registers->prng;
    unsigned keys = (1U << registers->style.keys) - 1;
    struct transaction_order order = {0};

    if (!cluster->options.transactions || !prng_chance(prng, cluster->transactions.per_million))
        return false;
    do {
        struct register_order *item = &order.items[order.count++];
        const unsigned key = driver_pick(prng, keys);

        keys &= ~(1U << key);
        registers_draw_for(cluster, client, key, item);
        if (order.count == 1)
            order.reads = item->op.method == RPC_REGISTER_GET;
        if (order.reads)
            item->op = registers_order(cluster, client, key, RPC_REGISTER_GET).op;
        else
            make_item(prng, registers->clients[client].seen[key].version, &item->op);
        if (!order.reads && prng_chance(prng, HOT_PER_MILLION))
            order.hot |= 1U << key;
    } while (keys != 0 && prng_chance(prng, order.count == 1 ? 900000 : 500000));
    transactions_issue(cluster, &order);
    return true;
}

/* The item with the highest rank is the home. The registers' names are sorted like their numbers.
 */
static unsigned rank_of(const struct transaction_order *order, unsigned index)
{
    const unsigned key = order->items[index].key;

    return (order->hot >> key & 1) * REGISTER_KEYS + key;
}

void transactions_issue(struct sim_cluster *cluster, const struct transaction_order *order)
{
    struct buffer *all = &cluster->transactions.all;
    struct sim_transaction made = {.reads = order->reads, .count = order->count, .hot = order->hot};
    const unsigned number = (unsigned)(all->size / sizeof(made)) + 1;
    struct register_order request = order->items[0];

    for (unsigned i = 0; i < order->count; i++)
        if (rank_of(order, i) > rank_of(order, made.home))
            made.home = i;
    for (unsigned i = 0; i < order->count; i++) {
        struct history_op op = order->items[i].op;

        op.transaction = number;
        op.has_id = request.op.has_id;
        op.id = order->items[made.home].op.id;
        made.items[i].key = order->items[i].key;
        made.items[i].op = register_checker_begin(cluster, order->items[i].key, &op);
    }
    buffer_append(all, &made, sizeof(made));
    request.key = made.items[made.home].key;
    registers_send(cluster, &request, made.items[made.home].op);
}

static void pack_change(const struct history_op *op, struct map_writer *map)
{
    CLEANUP(buffer_fini) struct buffer value = {0};

    history_value_encode(op->value, &value);
    if (op->method == RPC_REGISTER_PUT)
        pack_bin(pack_key(map, "put"), buffer_bytes(&value));
    if (op->method == RPC_REGISTER_DELETE)
        pack_bool(pack_key(map, "delete"), true);
    if (op->method == RPC_REGISTER_ADD)
        pack_int(pack_key(map, "add"), op->amount);
    if (op->min != INT64_MIN)
        pack_int(pack_key(map, "min"), op->min);
    if (op->max != INT64_MAX)
        pack_int(pack_key(map, "max"), op->max);
    if (op->ttl_ms > 0)
        pack_uint(pack_key(map, "ttl_ms"), op->ttl_ms);
}

static void pack_item(unsigned key, bool hot, const struct history_op *op, struct buffer *items)
{
    struct map_writer map = pack_map_open(items);

    pack_bin(pack_key(&map, "bucket"), ledger_bucket(register_names[key]));
    pack_bin(pack_key(&map, "key"), ledger_key_bytes(register_names[key]));
    pack_change(op, &map);
    if (op->condition == HISTORY_IF_MATCH)
        pack_uint(pack_key(&map, "if_match"), op->match);
    if (op->condition == HISTORY_IF_ABSENT)
        pack_bool(pack_key(&map, "if_absent"), true);
    if (op->condition == HISTORY_IF_EXISTS)
        pack_bool(pack_key(&map, "if_exists"), true);
    if (hot)
        pack_bool(pack_key(&map, "hot"), true);
    pack_map_close(&map);
}

/* The message's id is the transaction's number, by which steps.c knows its attempts. */
void transactions_encode(struct sim_cluster *cluster, unsigned number, struct rpc_request *request,
                         struct buffer *message)
{
    CLEANUP(buffer_fini) struct buffer items = {0};
    const struct sim_transaction *txn = transaction_numbered(cluster, number);

    pack_array(&items, txn->count);
    for (unsigned i = 0; i < txn->count; i++) {
        const unsigned key = txn->items[i].key;

        pack_item(key, txn->hot >> key & 1, transaction_op(cluster, number, i), &items);
    }
    request->id = number;
    request->method = txn->reads ? RPC_REGISTER_SNAPSHOT : RPC_REGISTER_COMMIT;
    request->value = buffer_bytes(&items);
    request->options.set &= RPC_OPTION_TIMEOUT_MS | RPC_OPTION_REQUEST_ID | RPC_OPTION_RETRY;
    rpc_request_encode(request, message);
}

/* --- answers -------------------------------------------------------------------------------- */

static bool has_one_for_each(const msgpack_object *list, const struct sim_transaction *txn)
{
    return list && list->type == MSGPACK_OBJECT_ARRAY && list->via.array.size == txn->count;
}

static void remember(struct sim_cluster *cluster, unsigned number, unsigned index)
{
    const struct history_op *op = transaction_op(cluster, number, index);
    const unsigned key = transaction_numbered(cluster, number)->items[index].key;
    struct register_client *client = &cluster->registers.clients[op->caller];

    client->seen[key].version = op->method == RPC_REGISTER_DELETE ? 0 : op->version;
    client->seen[key].number = op->value.number;
}

static bool take_snapshot(struct sim_cluster *cluster, unsigned number,
                          const msgpack_object *results)
{
    const struct sim_transaction *txn = transaction_numbered(cluster, number);

    if (!has_one_for_each(results, txn))
        return false;
    for (unsigned i = 0; i < txn->count; i++) {
        struct register_answer answer = {0};

        if (!registers_read_result(&results->via.array.ptr[i], RPC_REGISTER_GET, &answer))
            return false;
        register_checker_answered(cluster, txn->items[i].key, txn->items[i].op, &answer);
        remember(cluster, number, i);
    }
    cluster->transactions.snapshots++;
    return true;
}

static bool take_commit(struct sim_cluster *cluster, unsigned number,
                        const msgpack_object *versions)
{
    const struct sim_transaction *txn = transaction_numbered(cluster, number);

    transaction_committed(cluster, number, txn->home, 0);
    if (!has_one_for_each(versions, txn))
        return versions && versions->type == MSGPACK_OBJECT_NIL;
    for (unsigned i = 0; i < txn->count; i++) {
        const enum rpc_method method = transaction_op(cluster, number, i)->method;
        uint64_t version;

        if (!unpack_uint(&versions->via.array.ptr[i], UINT64_MAX, &version) ||
            (version == 0) != (method == HISTORY_CHECK))
            return false;
        if (version == 0)
            continue;
        transaction_committed(cluster, number, i, version);
        remember(cluster, number, i);
        if (i == txn->home) { /* a guest may have only its intent yet */
            register_checker_shown(cluster, txn->items[i].key,
                                   2 * version + (method == RPC_REGISTER_DELETE));
        }
    }
    return true;
}

static bool take_error(struct sim_cluster *cluster, unsigned number,
                       const struct rpc_response *response, const msgpack_object *details,
                       struct register_answer *answer)
{
    const struct sim_transaction *txn = transaction_numbered(cluster, number);
    const struct sim_item *home = &txn->items[txn->home];
    uint64_t index = 0;

    if (!registers_read_error(details, response, transaction_op(cluster, number, txn->home),
                              answer))
        return false;
    if (answer->outcome == HISTORY_CONFLICT || answer->outcome == HISTORY_NO_SUM) {
        if (txn->reads || !unpack_uint(unpack_find(details, "index"), txn->count - 1, &index))
            return false;
    } else {
        register_checker_failed(cluster, home->key, home->op, answer);
    }
    if (answer->outcome != HISTORY_UNKNOWN)
        transaction_refused(cluster, number, (unsigned)index, answer);
    if (answer->outcome == HISTORY_CONFLICT)
        remember(cluster, number, (unsigned)index);
    return true;
}

bool transactions_take_answer(struct sim_cluster *cluster, unsigned number,
                              const struct rpc_response *response, const msgpack_object *result,
                              struct register_answer *ret_answer)
{
    struct sim_transaction *txn = transaction_numbered(cluster, number);
    bool fits;

    *ret_answer = (struct register_answer){.outcome = HISTORY_DONE};
    if (response->failed)
        fits = take_error(cluster, number, response, result, ret_answer);
    else if (txn->reads)
        fits = take_snapshot(cluster, number, unpack_find(result, "results"));
    else
        fits = take_commit(cluster, number, unpack_find(result, "versions"));
    txn->outcome = ret_answer->outcome;
    return fits;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * After the faults, a typed key must hold what was acknowledged and not removed, and every member
 * must show that. Then its counter must shrink, a busy map must shed its removed counters, and a
 * delete must erase each key. */
#include "node/machine.h"
#include "proto/base/bits.h"
#include "proto/base/memory.h"
#include "tests/sim/world/cluster.h"

enum { SECOND_US = 1000000, TRIES_MAX = 8, PATIENCE_US = 30 * SECOND_US };

static uint64_t hash_on(const struct sim_cluster *cluster, unsigned node, unsigned key)
{
    const struct store_key *at = &cluster->types_checker.keys[key].at;
    const struct merkle_source source = store_merkle_source(
        driver_part_of(&cluster->driver.machines[node], at->partition)->node->replica.store);

    return source.sum(source.context, (struct merkle_range){at->position, 64}).hash;
}

bool types_peek(struct sim_cluster *cluster, unsigned key, struct object *ret_object)
{
    const uint64_t hash = hash_on(cluster, types_owner(cluster, key, 0), key);
    const struct types_record *record =
        hash ? map_get(&cluster->types_checker.keys[key].records, hash) : NULL;

    object_clear(ret_object);
    return hash == 0 ||
           (record && object_decode(ret_object, bytes_of(record->bytes, record->size)));
}

/* An idle link to a machine that lost its power breaks only when it is used. */
static bool succeeds(struct sim_cluster *cluster, const struct types_order *order)
{
    for (unsigned i = 0; i < TRIES_MAX; i++) {
        const struct types_op *op = types_call(cluster, order);

        /* Only an overflow gets here as a bad request, and it would come again. */
        if (!op || op->state == OP_DONE || op->error == RPC_BAD_REQUEST)
            return op;
        if (!cluster_run(cluster, cluster->heap.now_us + SECOND_US / 2))
            return false;
    }
    checker_broken(&cluster->checker, 19, -1,
                   "typed key %u: a request through node %u of a quiet cluster fails", order->key,
                   order->node);
    return false;
}

static bool read_all(struct sim_cluster *cluster, unsigned key, unsigned node)
{
    struct types_order order = types_order(cluster, key, node, RPC_GET);

    order.op.options.r = order.op.options.pr = RPC_QUORUM_ALL;
    return succeeds(cluster, &order);
}

/* --- what is left --------------------------------------------------------------------------- */

struct remains {
    struct add_set live, replaced; /* the second by live ones */
    struct types_shown shown;
    uint128 ranks[TYPES_ITEMS]; /* of the shown values: the expiry, then the stamp */
    uint32_t open;              /* items that may show something else, by bit */
};

static void note_item(const struct sim_cluster *cluster, unsigned item, uint64_t expires_ms,
                      struct remains *remains)
{
    const uint64_t wall_ms = driver_wall_ms(&cluster->driver);

    remains->shown.items |= 1U << item;
    if (expires_ms > 0 && expires_ms < wall_ms + PATIENCE_US / 1000)
        remains->open |= 1U << item;
}

static void find_remains(struct sim_cluster *cluster, unsigned key, const struct object *object,
                         struct remains *remains)
{
    const struct types_key *held = &cluster->types_checker.keys[key];
    const uint64_t wall_ms = driver_wall_ms(&cluster->driver);
    CLEANUP(buffer_fini) struct buffer counters = {0};

    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];
        const struct types_mint *mint = types_mint_of(held, version->dot);
        const unsigned item = mint ? held->adds[mint->add].item : 0;
        const uint128 rank = (uint128)(version->expires_ms ? version->expires_ms : UINT64_MAX)
                                 << 64 |
                             version->stamp;

        if (!mint || (version->expires_ms > 0 && version->expires_ms <= wall_ms))
            continue;
        adds_put(&remains->live, mint->add);
        adds_join(&remains->replaced, &mint->replaces);
        if (item > 0)
            note_item(cluster, item, version->expires_ms, remains);
        if (version->type != ITEM_VALUE || rank < remains->ranks[item])
            continue;
        remains->open |= (unsigned)(rank == remains->ranks[item]) << item;
        remains->ranks[item] = rank;
        remains->shown.values[item] = mint->add;
    }
    types_read_counters(cluster, key, object, &counters);
    for (size_t at = 0; at < counters.size; at += sizeof(struct types_counter)) {
        struct types_counter *counter = (struct types_counter *)(counters.data + at);

        adds_take(&counter->added, &counter->reset);
        if (counter->expires_ms > 0 && counter->expires_ms <= wall_ms)
            continue;
        if (types_may_have_expired(cluster, counter->expires_ms))
            remains->open |= 1U << counter->item;
        if (adds_next(&counter->added, 0) == TYPES_ADDS)
            continue;
        adds_join(&remains->live, &counter->added);
        note_item(cluster, counter->item, counter->expires_ms, remains);
        remains->shown.values[counter->item] += types_sum(held, &counter->added);
    }
}

bool types_is_promised(const struct sim_cluster *cluster, const struct types_op *op)
{
    const struct sites *sites = &cluster->checker.sites;

    if (sites->count > 0)
        return op->state == OP_DONE &&
               reach_outlives(&op->reach, sites, op->begin_us, types_losers(cluster, op), false);
    return op->state == OP_DONE &&
           BITS_COUNT(types_losers(cluster, op)) <
               MIN(op->owners + op->fallbacks, cluster->n_max - cluster->checker.copies_lacking);
}

/* The exception of the guarantees: the owners did not have the add when it was removed. A rescue
 * also moves increments into another epoch, so a context from before the rescue does not name them.
 */
static bool escapes_by_rescue(const struct types_key *held, const struct types_op *op, unsigned add)
{
    const uint64_t rescue_epoch = held->adds[add].rescue_epoch;

    return adds_have(&held->minted, add) ? op->begin_epoch <= rescue_epoch
                                         : op->context_epoch < rescue_epoch;
}

/* An add that was applied twice can outlive a remove under its other dot. */
static void check_removed(struct sim_cluster *cluster, unsigned key, const struct types_op *op,
                          const struct object *object, const struct remains *remains)
{
    const struct types_key *held = &cluster->types_checker.keys[key];

    ADDS_FOR_EACH(add, &op->seen)
    {
        bool is_back = !adds_have(&held->minted, add) && adds_have(&remains->live, add) &&
                       !types_may_have_expired(cluster, held->adds[add].expires_ms);

        for (unsigned i = 0; i < object->version_count && adds_have(&remains->live, add); i++) {
            const struct types_mint *mint = types_mint_of(held, object->versions[i].dot);

            is_back |= mint && mint->add == add && version_vector_covers(&op->clock, mint->dot);
        }
        if (!is_back && adds_have(&held->minted, add) && adds_have(&remains->live, add))
            excuse_count(EXCUSE_REPEATED_ADD);
        if (is_back && !excused(EXCUSE_COPIES_LOST, !types_is_promised(cluster, op)) &&
            !excused(EXCUSE_RESCUED_ITEM, escapes_by_rescue(held, op, add)))
            types_broken(cluster, key, "add %u is back, which the write at %.6f removed", add,
                         (double)op->begin_us / 1e6);
    }
}

static void check_writes(struct sim_cluster *cluster, unsigned key, const struct object *object,
                         const struct remains *remains)
{
    const struct types_key *held = &cluster->types_checker.keys[key];

    for (unsigned add = 0; add < held->add_count; add++) {
        const struct types_op *op = &held->ops[held->adds[add].op];

        if (adds_have(&remains->live, add) && op->state == OP_REFUSED)
            types_broken(cluster, key, "add %u counts, although it was refused", add);
        if (!adds_have(&remains->live, add) && !adds_have(&remains->replaced, add) &&
            held->adds[add].applied && op->state == OP_DONE &&
            !types_may_be_gone(cluster, key, add) &&
            !excused(EXCUSE_COPIES_LOST, !types_is_promised(cluster, op)))
            types_broken(cluster, key, "add %u is lost, although no remove has seen it", add);
    }
    for (unsigned i = 0; i < held->op_count; i++)
        if (held->ops[i].removes && held->ops[i].state == OP_DONE)
            check_removed(cluster, key, &held->ops[i], object, remains);
}

void types_check_arrived(struct sim_cluster *cluster, uint64_t since_us, uint64_t until_us)
{
    CLEANUP(object_fini) struct object object = {0};

    for (unsigned key = 0; key < TYPES_KEYS; key++) {
        const struct types_key *held = &cluster->types_checker.keys[key];
        struct remains remains = {0};

        if (held->op_count == 0 || !types_peek(cluster, key, &object))
            continue;
        find_remains(cluster, key, &object, &remains);
        for (unsigned add = 0; add < held->add_count; add++) {
            const struct types_op *op = &held->ops[held->adds[add].op];

            if (op->state == OP_DONE && op->begin_us > since_us && op->end_us < until_us &&
                held->adds[add].applied && !adds_have(&remains.live, add) &&
                !adds_have(&remains.replaced, add) && !types_may_be_gone(cluster, key, add))
                types_broken(cluster, key, "add %u has not arrived after its node's return", add);
        }
    }
}

static bool judge(struct sim_cluster *cluster, unsigned key, const struct object *object)
{
    const struct types_shown *shown = &cluster->types.shown;
    struct remains remains = {0};

    find_remains(cluster, key, object, &remains);
    check_writes(cluster, key, object, &remains);
    for (unsigned node = 0; node < cluster->driver.nodes; node++) {
        if (!driver_is_member(&cluster->driver, node))
            continue;
        if (!read_all(cluster, key, node))
            return false;
        for (unsigned item = 0; item < TYPES_ITEMS; item++) {
            if (!(remains.open >> item & 1) && ((shown->items ^ remains.shown.items) >> item & 1 ||
                                                shown->values[item] != remains.shown.values[item]))
                types_broken(cluster, key,
                             "node %u shows item %u otherwise than the owners hold it", node, item);
        }
    }
    return !cluster->checker.failed;
}

/* --- size ----------------------------------------------------------------------------------- */

/* Whether the key's counter is too large, and has a share from `epoch` or before. */
static bool is_unfolded(struct sim_cluster *cluster, unsigned key, uint64_t epoch)
{
    const unsigned knob = cluster->driver.config.counter_shares_max;
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(counter_fini) struct counter counter = {0};

    (void)types_peek(cluster, key, &object);
    for (unsigned i = 0; i < object.version_count; i++)
        if (object.versions[i].type == ITEM_COUNTER && object.versions[i].expires_ms == 0)
            counter_join_encoded(&counter, item_payload(&object.versions[i]));
    return counter_value(&counter).shows &&
           counter.added.count > (knob ? knob : COUNTER_SHARES_MAX) &&
           counter.added.shares[0].epoch <= epoch;
}

static bool shrink(struct sim_cluster *cluster, unsigned key)
{
    const uint64_t epoch = cluster->membership.epoch->number;
    const uint64_t until_us = cluster->heap.now_us + PATIENCE_US + 3 * regions_far_us(cluster);
    const struct types_key *held = &cluster->types_checker.keys[key];

    while (is_unfolded(cluster, key, epoch) && !held->excused &&
           types_checker_has_room(held, TRIES_MAX)) {
        struct types_order order =
            types_order(cluster, key, types_owner(cluster, key, 0), RPC_CHANGE);

        order.op.type = DATA_COUNTER;
        order.op.items[order.op.add_count++] = types_item(ITEM_COUNTER, 0);
        if (cluster->heap.now_us > until_us)
            types_broken(cluster, key, "a busy counter keeps its old shares");
        if (!succeeds(cluster, &order) ||
            !cluster_run(cluster, cluster->heap.now_us + SECOND_US / 4))
            return false;
    }
    return true;
}

static bool delete_key(struct sim_cluster *cluster, unsigned key, unsigned node)
{
    struct types_order order = types_order(cluster, key, node, RPC_DELETE);

    order.op.options.w = order.op.options.pw = RPC_QUORUM_ALL;
    order.context = &cluster->types.contexts[key][0];
    cluster->types.deleted |= 1U << key;
    return read_all(cluster, key, order.node) && succeeds(cluster, &order);
}

static struct types_order adding(struct sim_cluster *cluster, unsigned key, unsigned item)
{
    struct types_order order = types_order(cluster, key, types_owner(cluster, key, 0), RPC_CHANGE);

    order.op.type = DATA_MAP;
    order.op.items[order.op.add_count++] = item;
    order.op.options.w = order.op.options.pw = RPC_QUORUM_ALL;
    return order;
}

static bool has_removed_counter(struct sim_cluster *cluster, unsigned key)
{
    CLEANUP(object_fini) struct object object = {0};

    (void)types_peek(cluster, key, &object);
    return typed_usage(&object, driver_wall_ms(&cluster->driver)).removed > 0;
}

/* The key is empty. It never rests, and never shows more than one field.
 *
 * Shedding waits for four moves of the horizon, and each needs a comparison with the other regions.
 * A counter whose resets are spread over several versions is rewritten, and waits as long again. */
static bool churn(struct sim_cluster *cluster, unsigned key)
{
    const uint64_t until_us = cluster->heap.now_us + 3 * PATIENCE_US + 8 * regions_far_us(cluster);
    const struct types_key *held = &cluster->types_checker.keys[key];

    while (has_removed_counter(cluster, key)) {
        const struct types_order order = adding(cluster, key, types_item(ITEM_VALUE, 0));

        if (held->excused || !types_checker_has_room(held, TRIES_MAX * TYPES_NAMES))
            return true;
        if (cluster->heap.now_us > until_us)
            types_broken(cluster, key, "a busy map keeps its removed counters");
        if (!succeeds(cluster, &order) ||
            !cluster_run(cluster, cluster->heap.now_us + SECOND_US / 5))
            return false;
    }
    for (unsigned name = 0;
         name < TYPES_NAMES && !held->excused && types_checker_has_room(held, TRIES_MAX); name++) {
        struct types_order order = adding(cluster, key, types_item(ITEM_MAP_COUNTER, name));
        const uint32_t former = (1U << TYPES_NAMES) - 1;

        order.op.removes =
            former << types_item(ITEM_VALUE, 0) | former << types_item(ITEM_MAP_COUNTER, 0);
        if (!succeeds(cluster, &order))
            return false;
    }
    return true;
}

/* The map's requests all go to one node, because other regions may lag. */
static bool wear_out(struct sim_cluster *cluster, unsigned key)
{
    const unsigned first = types_owner(cluster, key, 0);

    if (!shrink(cluster, key))
        return false;
    if (key != DATA_MAP - DATA_COUNTER)
        return delete_key(cluster, key, driver_pick(&cluster->types.prng, cluster->driver.members));
    return delete_key(cluster, key, first) && churn(cluster, key) &&
           delete_key(cluster, key, first);
}

/* Folding and purging take many epochs, so only some random runs wait for them. */
bool types_checker_end(struct sim_cluster *cluster)
{
    const bool is_thorough =
        cluster->options.scripted ||
        prng_chance(&cluster->types.prng, cluster->types.style.shift_us ? 600000 : 250000);
    CLEANUP(object_fini) struct object object = {0};

    for (unsigned key = 0; key < TYPES_KEYS; key++) {
        if (cluster->types_checker.keys[key].op_count == 0)
            continue;
        if (!types_peek(cluster, key, &object)) {
            if (!excused(EXCUSE_DAMAGED_LAST_COPY, cluster->faults.enabled & FAULT_DAMAGE))
                types_broken(cluster, key, "the owners have lost the key without any damage");
            continue;
        }
        if (!judge(cluster, key, &object) || (is_thorough && !wear_out(cluster, key)))
            return false;
    }
    return !cluster->checker.failed;
}

static bool is_deleted_but_stored(struct sim_cluster *cluster, unsigned key)
{
    return cluster->types.deleted >> key & 1 && hash_on(cluster, types_owner(cluster, key, 0), key);
}

bool types_checker_erased(struct sim_cluster *cluster)
{
    for (unsigned key = 0; key < TYPES_KEYS; key++) {
        /* A deleted record that still has an expired field ends like an expiring one. That is
         * rounded up to a second and noticed a tick later, so its purge may not have begun yet. */
        if (is_deleted_but_stored(cluster, key) &&
            !(cluster_run(cluster, cluster->heap.now_us + 2 * SECOND_US) &&
              cluster_purged(cluster) && cluster_quiet(cluster)))
            return false;
        if (is_deleted_but_stored(cluster, key))
            types_broken(cluster, key, "the key was deleted, and is not erased");
    }
    return !cluster->checker.failed;
}

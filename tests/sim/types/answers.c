/* SPDX-License-Identifier: Apache-2.0
 *
 * The requests for typed keys: what each one may remove, and what its answer must show. */
#include "proto/base/bits.h"
#include "proto/base/memory.h"
#include "proto/model/context_token.h"
#include "tests/sim/world/cluster.h"

#include <stdckdint.h>

enum { CHOICES_MAX = 100 };

/* What a context covers. */
struct sight {
    struct context context;
    struct add_set adds;
    struct add_set removed; /* of a get: by the removes that overlap its quorum */
    struct buffer counters; /* struct types_counter */
};

static void sight_fini(struct sight *sight)
{
    context_fini(&sight->context);
    buffer_fini(&sight->counters);
}

static void open_context(struct sim_cluster *cluster, unsigned key, struct bytes token,
                         struct sight *sight)
{
    const struct types_key *held = &cluster->types_checker.keys[key];
    CLEANUP(buffer_fini) struct buffer versions = {0};
    const struct types_counter *counters;
    struct version version = {0};
    struct reader reader;

    if (context_token_decode(&cluster->checker.keys, held->at.bucket, held->at.key, token,
                             &sight->context) != 0)
        types_broken(cluster, key, "a context cannot be opened");
    for (unsigned i = 0; i < held->mint_count; i++) {
        if (!version_vector_covers(&sight->context.clock, held->mints[i].dot))
            continue;
        adds_put(&sight->adds, held->mints[i].add);
        adds_join(&sight->adds, &held->mints[i].replaces);
    }
    for (size_t at = 0; sight->context.abridged && at < held->versions.size;
         at += sizeof(struct types_version)) {
        const struct types_version *known =
            (const struct types_version *)(held->versions.data + at);

        if (version_vector_covers(&sight->context.clock, known->dot))
            adds_join(&sight->adds, &known->added);
    }
    reader = (struct reader){.rest = buffer_bytes(&sight->context.counters)};
    while (typed_next_counter(&reader, &version))
        buffer_append(&versions, &version, sizeof(version));
    types_read_counters(
        cluster, key,
        &(struct object){.versions = (struct version *)versions.data,
                         .version_count = (unsigned)(versions.size / sizeof(version))},
        &sight->counters);
    counters = (const struct types_counter *)sight->counters.data;
    for (size_t i = 0; i < sight->counters.size / sizeof(*counters); i++)
        adds_join(&sight->adds, &counters[i].added);
}

/* --- requests ------------------------------------------------------------------------------- */

bool types_checker_has_room(const struct types_key *key, unsigned adds)
{
    unsigned bits = 0;

    for (unsigned i = 0; i < TYPES_AMOUNT_BITS; i++)
        bits += key->pending[i] == 0;
    return bits >= adds && key->add_count + adds <= TYPES_ADDS;
}

static void begin_add(struct sim_cluster *cluster, struct types_key *held, unsigned item)
{
    struct types_add add = {.op = held->op_count, .item = item};

    assert(types_checker_has_room(held, 1));
    if (held->add_count % 64 == 0)
        held->adds = mem_resize(held->adds, held->add_count + 64, sizeof(add));
    if (kind_is_counter(item / TYPES_NAMES)) {
        do
            held->next_bit = (held->next_bit + 1) % TYPES_AMOUNT_BITS;
        while (held->pending[held->next_bit] != 0);
        held->pending[held->next_bit] = held->add_count + 1;
        add.amount = UINT64_C(1) << held->next_bit;
        if (prng_chance(&cluster->types.prng, 125000) && cluster->types.drawing)
            add.amount |= prng_next(&cluster->types.prng) << TYPES_AMOUNT_BITS;
    }
    held->adds[held->add_count++] = add;
}

unsigned types_checker_begin(struct sim_cluster *cluster, unsigned key, const struct types_op *op,
                             struct bytes context)
{
    struct types_key *held = &cluster->types_checker.keys[key];
    CLEANUP(sight_fini) struct sight sight = {0};
    struct types_op *kept;

    if (held->op_count % 64 == 0)
        held->ops = mem_resize(held->ops, held->op_count + 64, sizeof(*op));
    kept = &held->ops[held->op_count];
    *kept = *op;
    levels_complete(&cluster->checker, &kept->options);
    kept->begin_us = cluster->heap.now_us;
    kept->begin_epoch = cluster->membership.epoch->number;
    kept->first_add = held->add_count;
    kept->blind = op->removes && context.size == 0;
    if (op->removes && !kept->blind)
        open_context(cluster, key, context, &sight);
    kept->context_epoch = sight.context.epoch;
    kept->abridged = sight.context.abridged;
    version_vector_copy(&kept->clock, &sight.context.clock);
    for (unsigned add = 0; add < held->add_count && op->removes; add++) {
        if (!(op->removes >> held->adds[add].item & 1))
            continue;
        if (adds_have(&sight.adds, add))
            adds_put(&kept->seen, add);
        if (adds_have(&sight.adds, add) || (kept->blind && held->adds[add].applied))
            adds_put(&held->removable, add);
    }
    for (unsigned item = 0; item < TYPES_ITEMS; item++)
        held->blind[item].open += kept->blind && op->removes >> item & 1;
    for (unsigned i = 0; i < op->add_count; i++)
        begin_add(cluster, held, op->items[i]);
    cluster->types_checker.requests++;
    return held->op_count++;
}

/* --- what a get shows ----------------------------------------------------------------------- */

static bool read_item(const struct types_key *key, unsigned kind, const msgpack_object *name,
                      const msgpack_object *value, struct types_shown *shown)
{
    struct bytes bytes = {0};
    const int item = !name || unpack_bytes(name, &bytes) ? types_item_find(kind, bytes) : -1;

    if (item < 0 || !value || shown->items >> item & 1)
        return false;
    shown->items |= 1U << item;
    if (kind_is_counter(kind))
        shown->values[item] = value->via.u64;
    if (kind != ITEM_VALUE)
        return true;
    if (!unpack_bytes(value, &bytes))
        return false;
    shown->values[item] = types_add_of_value(key, (unsigned)item, bytes);
    return shown->values[item] < TYPES_ADDS;
}

bool types_read_shown(const struct types_key *key, const msgpack_object *result,
                      struct types_shown *ret_shown)
{
    static const char *const lists[] = {
        [ITEM_ELEMENT] = "elements", [ITEM_VALUE] = "fields", [ITEM_MAP_COUNTER] = "counters"};
    const msgpack_object *value = unpack_find(result, "value");
    bool fits;

    *ret_shown = (struct types_shown){0};
    fits = !value || read_item(key, ITEM_COUNTER, NULL, value, ret_shown);
    for (unsigned kind = ITEM_ELEMENT; kind <= ITEM_MAP_COUNTER; kind++) {
        const msgpack_object *list = unpack_find(result, lists[kind]);

        for (unsigned i = 0; list && i < list->via.array.size; i++) {
            const msgpack_object *entry = &list->via.array.ptr[i];
            const msgpack_object *name = kind == ITEM_ELEMENT ? entry : entry->via.array.ptr;

            fits &= read_item(key, kind, name, name + 1, ret_shown);
        }
    }
    return fits;
}

static bool overlaps(const struct sim_cluster *cluster, const struct types_op *write,
                     const struct types_op *read)
{
    const struct sites *sites = &cluster->checker.sites;

    if (sites->count == 0)
        return write->owners + read->owners > cluster->n_max;
    return reach_overlaps(&write->reach, &read->reach, sites, 0);
}

/* A node that knows of its loss has no vote, so one whole replica is enough for the write to show.
 */
static bool is_excused(const struct sim_cluster *cluster, const struct types_op *write,
                       const struct types_op *read)
{
    const unsigned losers = types_losers(cluster, write);
    const unsigned copies = cluster->checker.sites.count == 0 ? write->owners : 1;

    return excused(EXCUSE_TYPED_SILENT_LOSS, write->unsynced != 0) ||
           excused(EXCUSE_OLD_DATA, losers >> read->node & 1) ||
           excused(EXCUSE_TYPED_COPIES_LOST, BITS_COUNT(losers) >= copies);
}

static bool must_see(const struct sim_cluster *cluster, const struct types_op *write,
                     const struct types_op *read)
{
    return write->state == OP_DONE && write->end_us < read->begin_us &&
           overlaps(cluster, write, read) && !is_excused(cluster, write, read);
}

/* A context has no resets. So the value must be what is left after some of the known ones. `added`
 * already lacks the increments whose removal the read must see. */
static bool is_left(struct types_checker *checker, const struct types_key *key,
                    const struct add_set *added, bool shows, uint64_t value)
{
    const struct add_set *resets = (const struct add_set *)key->resets.data;
    CLEANUP(buffer_fini) struct buffer choices = {0};

    adds_list(&choices, added);
    for (size_t i = key->resets.size / sizeof(*resets), tried = 0;;) {
        struct add_set left;

        for (; tried < choices.size; tried += sizeof(left)) {
            left = *(const struct add_set *)(choices.data + tried);
            if (value == types_sum(key, &left) && shows == (adds_next(&left, 0) < TYPES_ADDS))
                return true;
        }
        if (i-- == 0)
            return false;
        if (tried > CHOICES_MAX * sizeof(left)) {
            checker->given_up++;
            return true;
        }
        for (size_t at = 0; at < tried; at += sizeof(left)) {
            left = *(const struct add_set *)(choices.data + at);
            adds_take(&left, &resets[i]);
            adds_list(&choices, &left);
        }
    }
}

static void check_counter(struct sim_cluster *cluster, unsigned key, const struct types_op *op,
                          const struct sight *sight, const struct types_shown *shown, unsigned item)
{
    const struct types_key *held = &cluster->types_checker.keys[key];
    const struct types_counter *counters = (const struct types_counter *)sight->counters.data;
    const uint64_t begin_ms = cluster->checker.epoch_ms + op->begin_us / 1000 +
                              (uint64_t)cluster->types_checker.behind_ms;
    struct add_set live = {0};

    for (size_t i = 0; i < sight->counters.size / sizeof(*counters); i++) {
        const struct types_counter *counter = &counters[i];

        if (counter->item != item || (counter->expires_ms > 0 && counter->expires_ms <= begin_ms))
            continue;
        if (types_may_have_expired(cluster, counter->expires_ms))
            return;
        adds_join(&live, &counter->added);
    }
    ADDS_FOR_EACH(add, &live)
    {
        if (held->adds[add].rescue_epoch != 0 &&
            excused(EXCUSE_RESCUED_INCREMENT, adds_have(&sight->removed, add)))
            return;
    }
    if (adds_next(&live, 0) < TYPES_ADDS) {
        cluster->types_checker.values++;
        adds_take(&live, &sight->removed);
    }
    if (!is_left(&cluster->types_checker, held, &live, shown->items >> item & 1,
                 shown->values[item]))
        types_broken(cluster, key, "node %u shows another value of item %u than its context saw",
                     op->node, item);
}

static void check_shown(struct sim_cluster *cluster, unsigned key, const struct types_op *op,
                        const struct sight *sight, const struct types_shown *shown)
{
    const struct types_key *held = &cluster->types_checker.keys[key];
    uint32_t covered = 0, may_hide = 1U << types_item(0, 0);

    for (unsigned i = 0; i < held->mint_count; i++)
        if (types_may_have_expired(cluster, held->mints[i].expires_ms))
            may_hide |= 1U << held->adds[held->mints[i].add].item;
    ADDS_FOR_EACH(add, &sight->adds)
    {
        const unsigned item = held->adds[add].item;

        if (held->ops[held->adds[add].op].state == OP_REFUSED)
            types_broken(cluster, key, "a get sees add %u, which was refused", add);
        if (item / TYPES_NAMES != ITEM_VALUE || shown->values[item] == add)
            covered |= 1U << item;
        if (adds_have(&held->minted, add) && !((shown->items | may_hide) >> item & 1) &&
            !types_may_be_gone(cluster, key, add))
            types_broken(cluster, key, "node %u hides add %u, which its context covers", op->node,
                         add);
    }
    for (unsigned item = 0; item < TYPES_ITEMS; item++) {
        if (kind_is_counter(item / TYPES_NAMES) && !sight->context.abridged)
            check_counter(cluster, key, op, sight, shown, item);
        else if ((shown->items & ~covered) >> item & 1)
            types_broken(cluster, key, "node %u shows item %u, which its context lacks", op->node,
                         item);
    }
}

static void check_overlap(struct sim_cluster *cluster, unsigned key, const struct types_op *read,
                          const struct sight *sight)
{
    const struct types_key *held = &cluster->types_checker.keys[key];

    for (unsigned add = 0; add < held->add_count; add++) {
        const struct types_op *write = &held->ops[held->adds[add].op];

        if (!adds_have(&sight->adds, add) && !adds_have(&held->replaced, add) &&
            held->adds[add].applied && must_see(cluster, write, read) &&
            !types_may_be_gone(cluster, key, add))
            types_broken(cluster, key, "a read of %u owners lacks add %u, which %u owners took",
                         read->owners, add, write->owners);
    }
}

static void check_get(struct sim_cluster *cluster, unsigned key, const struct types_op *op,
                      const msgpack_object *result)
{
    const struct types_key *held = &cluster->types_checker.keys[key];
    CLEANUP(sight_fini) struct sight sight = {0};
    struct types_shown shown;
    struct bytes token;

    if (!unpack_bytes(unpack_find(result, "context"), &token) ||
        !types_read_shown(held, result, &shown)) {
        types_broken(cluster, key, "node %u gives a malformed answer, or no context", op->node);
        return;
    }
    if (excused(EXCUSE_OLD_DATA, cluster->checker.outsiders >> op->node & 1))
        return;
    clocks_answered_get(cluster, op->node);
    types_checker_stepped(cluster);
    open_context(cluster, key, token, &sight);
    for (const struct types_op *write = held->ops; write < held->ops + held->op_count; write++)
        if (write->removes && must_see(cluster, write, op))
            adds_join(&sight.removed, &write->seen);
    check_overlap(cluster, key, op, &sight);
    if (op->options.typed)
        check_shown(cluster, key, op, &sight, &shown);
}

/* --- answers -------------------------------------------------------------------------------- */

/* The answer to a change does not count the owners of its read, so this goes by its `pr`. */
void types_check_replaces(struct sim_cluster *cluster, unsigned key, const struct types_mint *mint)
{
    const struct types_key *held = &cluster->types_checker.keys[key];
    struct types_op read = held->ops[held->adds[mint->add].op];

    if (mint->expires_ms == 0 || read.method != RPC_CHANGE || cluster->checker.sites.count > 0 ||
        cluster->checker.outsiders)
        return;
    read.owners =
        MIN(levels_count(read.options.pr, cluster->n_max - cluster->checker.copies_lacking),
            levels_count(read.options.pw, cluster->n_max - cluster->checker.copies_lacking));
    for (unsigned add = 0; add < held->add_count; add++) {
        if (held->adds[add].item == held->adds[mint->add].item && held->adds[add].applied &&
            !adds_have(&mint->replaces, add) && !adds_have(&held->replaced, add) &&
            must_see(cluster, &held->ops[held->adds[add].op], &read) &&
            !types_may_be_gone(cluster, key, add))
            types_broken(cluster, key, "add %u expires, and leaves add %u", mint->add, add);
    }
}

bool types_may_overflow(const struct types_key *key, const struct rpc_response *response)
{
    static const char words[] = "the sum would overflow";
    bool has_large = false;

    for (unsigned add = 0; add < key->add_count; add++)
        has_large |= key->adds[add].amount >> TYPES_AMOUNT_BITS != 0;
    return has_large && rpc_error_of(response->code) == RPC_BAD_REQUEST &&
           memmem(response->message.data, response->message.size, words, sizeof(words) - 1);
}

static void check_sums(struct sim_cluster *cluster, unsigned key, const struct types_op *op,
                       const msgpack_object *result)
{
    const struct types_key *held = &cluster->types_checker.keys[key];
    struct types_shown shown;
    int64_t before;

    if (!types_read_shown(held, result, &shown))
        types_broken(cluster, key, "node %u gives a malformed answer", op->node);
    for (unsigned i = 0; i < op->add_count; i++) {
        if (kind_is_counter(op->items[i] / TYPES_NAMES) &&
            ckd_sub(&before, (int64_t)shown.values[op->items[i]],
                    (int64_t)held->adds[op->first_add + i].amount))
            types_broken(cluster, key, "add %u has overflowed its sum", op->first_add + i);
    }
}

/* A refused increment keeps no bit, so the checker notices if a node applies it later. */
static void end_add(struct sim_cluster *cluster, unsigned key, const struct types_op *op,
                    unsigned add)
{
    struct types_key *held = &cluster->types_checker.keys[key];
    const bool expires = op->options.ttl_ms > 0 || op->options.expires_ms > 0;

    for (unsigned bit = 0; bit < TYPES_AMOUNT_BITS; bit++)
        if (held->pending[bit] == add + 1)
            held->pending[bit] = 0;
    if (op->state == OP_DONE && !held->adds[add].applied && !expires && !cluster->checker.outsiders)
        types_broken(cluster, key, "add %u is acknowledged, and no node has stored it", add);
}

void types_checker_ended(struct sim_cluster *cluster, unsigned key, unsigned index,
                         const msgpack_object *result)
{
    struct types_key *held = &cluster->types_checker.keys[key];
    struct types_op *op = &held->ops[index];

    op->end_us = cluster->heap.now_us;
    if (op->state == OP_UNKNOWN)
        return;
    for (unsigned i = 0; i < op->add_count; i++)
        end_add(cluster, key, op, op->first_add + i);
    for (unsigned item = 0; item < TYPES_ITEMS && op->blind; item++) {
        if (!(op->removes >> item & 1))
            continue;
        held->blind[item].open--;
        /* A node that forwarded it may have made another attempt. */
        held->blind[item].until_us =
            MAX(held->blind[item].until_us, op->end_us + op->options.timeout_ms * UINT64_C(1000));
    }
    if (op->method == RPC_GET && result)
        check_get(cluster, key, op, result);
    if (op->method == RPC_CHANGE && result)
        check_sums(cluster, key, op, result);
}

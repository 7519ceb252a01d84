/* SPDX-License-Identifier: Apache-2.0
 *
 * A replaced value hides somewhere while its key stays busy. The checker sees if the value is
 * stored after its entry was trimmed, and each scenario requires that the entry is trimmed in the
 * end. In the scenarios named `trimming_`, one idle entry is enough for a mark. */
#include "proto/model/trimming.h"

#include "tests/sim/scenarios/scenario.h"

enum { A, B, C };
enum { BEAT_US = SECOND_US / 4, PATIENCE_US = 60 * SECOND_US };

static struct buffer *context_of_client(struct sim_cluster *cluster)
{
    return &cluster->workload.clients[0].contexts[KEY];
}

/* Waits only for its coordinator. Returns the value's number, or 0. */
static unsigned put_alone(struct sim_cluster *cluster, unsigned node, unsigned key,
                          const struct buffer *context)
{
    struct workload_order order = on_key(key, order_of(node, RPC_PUT));
    const struct op *op;

    order.request.options.w = 1;
    order.request.options.pw = 0;
    order.request.options.set |= RPC_OPTION_W | RPC_OPTION_PW;
    order.context = context && context->size > 0 ? context : NULL;
    op = succeed(cluster, &order, "a put");
    return op ? op->value : 0;
}

/* Replaces all that this node has. */
static unsigned rewrite(struct sim_cluster *cluster, unsigned node)
{
    struct workload_order read = order_of(node, RPC_GET);

    read.request.options.r = 1;
    read.request.options.set |= RPC_OPTION_R;
    if (!rest(cluster, 1000) || !cluster_call(cluster, &read))
        return 0;
    return put_alone(cluster, node, KEY, context_of_client(cluster));
}

static bool is_trimmed(const struct sim_cluster *cluster, unsigned value)
{
    return version_vector_covers(&cluster->trimming.obsolete,
                                 cluster->checker.ledger.values[value].mints[0].dot);
}

static uint64_t epoch_of(const struct sim_cluster *cluster)
{
    return cluster->membership.epoch->number;
}

static bool keep_busy(struct sim_cluster *cluster, unsigned node, uint64_t us)
{
    for (uint64_t until_us = cluster->heap.now_us + us; cluster->heap.now_us < until_us;) {
        if (!rewrite(cluster, node) || !rest(cluster, BEAT_US))
            return false;
    }
    return true;
}

static bool await_trimmed(struct sim_cluster *cluster, unsigned node, unsigned value)
{
    const uint64_t until_us = cluster->heap.now_us + PATIENCE_US;

    while (!is_trimmed(cluster, value) && cluster->heap.now_us < until_us) {
        if (!keep_busy(cluster, node, 1))
            return false;
    }
    return expect(cluster, is_trimmed(cluster, value), "the entry is trimmed");
}

/* Epochs pass without a write of KEY, because another key is busy. */
static bool pass_epochs(struct sim_cluster *cluster, unsigned count)
{
    const uint64_t until = epoch_of(cluster) + count, until_us = cluster->heap.now_us + PATIENCE_US;

    for (unsigned i = 0; epoch_of(cluster) < until && cluster->heap.now_us < until_us; i++) {
        if (!put_alone(cluster, B + i % 2, LWW_KEY, NULL) || !rest(cluster, BEAT_US / 4))
            return false;
    }
    return expect(cluster, epoch_of(cluster) >= until, "epochs pass");
}

/* All owners get a value from B. Then `cut` stops the data on some links, and A replaces that value
 * and marks its entry. Returns the value. */
static unsigned hide_value(struct sim_cluster *cluster, const char *cut)
{
    struct dot entry;
    unsigned value;

    /* The purge leaves only B's entry, and no marks. */
    if (!rewrite(cluster, B) || !cluster_purged(cluster) || !pass_epochs(cluster, 16))
        return 0;
    value = rewrite(cluster, B);
    if (!value || !rest(cluster, BEAT_US) || !script_run(cluster, cut) || !rewrite(cluster, A))
        return 0;
    entry = cluster->checker.ledger.values[value].mints[0].dot;
    return expect(cluster, trimming_has_marked(&cluster->trimming, entry), "the entry is marked")
               ? value
               : 0;
}

/* The fallback's attempts to deliver an old value hang in the network, and arrive together. */
static bool hint_repeated_late(struct sim_cluster *cluster)
{
    const unsigned first = owner_at(cluster, 0), second = owner_at(cluster, 1);
    unsigned value;

    cluster->network.stream_timeout_us = PATIENCE_US;
    if (!pass_epochs(cluster, 16))
        return false;
    network_block(&cluster->network, stranger(cluster), first, true);
    network_block(&cluster->network, second, first, true);
    value = rewrite(cluster, second);
    if (!value || !rest(cluster, 2 * SECOND_US))
        return false;
    network_block(&cluster->network, second, first, false);
    if (!keep_busy(cluster, owner_at(cluster, 2), 15 * SECOND_US) ||
        !expect(cluster, !is_trimmed(cluster, value), "trimming waits for the hint"))
        return false;
    network_heal(&cluster->network);
    return await_trimmed(cluster, first, value);
}

/* C's backup has the value. It is restored ever later, until it is set aside as too old. */
static bool owner_restored(struct sim_cluster *cluster)
{
    for (unsigned beats = 1; beats <= 8; beats *= 2) {
        const unsigned value = hide_value(cluster, "C cut AB;");

        if (!value || !keep_busy(cluster, A, 3 * SECOND_US) ||
            !expect(cluster, !is_trimmed(cluster, value), "trimming waits for the owner") ||
            !script_run(cluster, "C back_up; heal;") ||
            !keep_busy(cluster, A, (uint64_t)beats * BEAT_US) ||
            !script_run(cluster, "C restore;") || !await_trimmed(cluster, A, value))
            return false;
    }
    return true;
}

/* The only copy of the mark is lost. A context from that copy still replaces the value. */
static bool mark_outlives_its_copy(struct sim_cluster *cluster)
{
    CLEANUP(buffer_fini) struct buffer context = {0};
    const unsigned value = hide_value(cluster, "A cut BC;");
    unsigned last;

    buffer_append(&context, context_of_client(cluster)->data, context_of_client(cluster)->size);
    if (!value || !script_run(cluster, "A wipe; heal;") || !cluster_quiet(cluster) ||
        !pass_epochs(cluster, 40))
        return false;
    last = put_alone(cluster, C, KEY, &context);
    return last && rest(cluster, BEAT_US) && get(cluster, B, last) &&
           await_trimmed(cluster, C, value);
}

/* Whenever the owners compare their data, the only copy of the mark is in a backup. */
static bool mark_hidden_in_backups(struct sim_cluster *cluster)
{
    const unsigned value = hide_value(cluster, "A cut BC;");

    for (unsigned i = 0; i < 3; i++) {
        if (!value || !script_run(cluster, "A back_up; A wipe; heal;") ||
            !pass_epochs(cluster, 1) || !script_run(cluster, "A cut BC; A restore; wait 1000;"))
            return false;
    }
    return keep_busy(cluster, A, 3 * SECOND_US) &&
           expect(cluster, !is_trimmed(cluster, value), "trimming waits for the other owners") &&
           script_run(cluster, "heal;") && await_trimmed(cluster, A, value);
}

/* --- a long life, with the real limit of idle entries --- */

enum { ROUNDS = 10, RESTARTS = 30, CONTEXT_SIZE_MAX = 400 };

static bool change(struct sim_cluster *cluster, unsigned node, enum item_kind kind)
{
    const enum data_type type = data_type_of_kind(kind);
    struct types_order order = types_order(cluster, type - DATA_COUNTER, node, RPC_CHANGE);
    const struct types_op *op;

    order.op.type = type;
    order.op.items[0] = types_item(kind, 0);
    order.op.add_count = 1;
    op = types_call(cluster, &order);
    return op && expect(cluster, op->state == OP_DONE, "a change succeeds");
}

static bool write_all(struct sim_cluster *cluster, unsigned node)
{
    return rewrite(cluster, node) && put_alone(cluster, node, LWW_KEY, NULL) &&
           change(cluster, node, ITEM_ELEMENT) && change(cluster, node, ITEM_VALUE);
}

/* Each start adds one entry, which gets one mark. Twice the owners may be left from before. */
static bool hundreds_of_restarts(struct sim_cluster *cluster)
{
    struct trimming_checker *trimming = &cluster->trimming;

    for (unsigned round = 0; round < ROUNDS; round++) {
        const uint64_t until_us = cluster->heap.now_us + 3 * PATIENCE_US;

        for (unsigned i = 0; i < RESTARTS; i++) {
            driver_kill(&cluster->driver, i % 3);
            driver_start(&cluster->driver, i % 3);
            if (!rest(cluster, SECOND_US) || !write_all(cluster, i % 3))
                return false;
        }
        if (!expect(cluster, trimming->longest > RESTARTS, "the version vectors grow") ||
            !expect(cluster, trimming->longest <= 2 * (RESTARTS + 9), "no record is long"))
            return false;
        for (unsigned i = 0; trimming->longest > 9 && cluster->heap.now_us < until_us; i++) {
            trimming->longest = 0;
            if (!write_all(cluster, i % 3) || !rest(cluster, SECOND_US))
                return false;
        }
        if (!expect(cluster, trimming->longest <= 9, "all records shrink") ||
            !expect(cluster, context_of_client(cluster)->size < CONTEXT_SIZE_MAX,
                    "the context shrinks"))
            return false;
    }
    return expect(cluster, trimming->trimmed >= 4 * ROUNDS * (RESTARTS - 9),
                  "the keys were trimmed, and not stripped");
}

const struct scenario scenarios_trimming[] = {
    {.name = "trimming_hint_repeated_late", .run = hint_repeated_late, .nodes = 4, .loops = 1},
    {.name = "trimming_owner_restored", .run = owner_restored, .nodes = 3, .loops = 1},
    {.name = "trimming_mark_outlives_its_copy",
     .run = mark_outlives_its_copy,
     .nodes = 3,
     .loops = 1},
    {.name = "trimming_mark_hidden_in_backups",
     .run = mark_hidden_in_backups,
     .nodes = 3,
     .loops = 1},
    {.name = "types_hundreds_of_restarts", .run = hundreds_of_restarts, .nodes = 3, .loops = 1},
    {0},
};

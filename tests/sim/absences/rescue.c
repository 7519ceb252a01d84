/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the checkers what a returned node rescues, and checks that its own writes have arrived. */
#include "node/machine.h"
#include "proto/model/solo.h"
#include "tests/sim/world/cluster.h"

static struct bytes read_sized(struct reader *reader)
{
    return reader_bytes(reader, reader_u32(reader));
}

/* The exception of the guarantees: a client has read the value at this node and has replaced it
 * elsewhere, and a purge has erased that since. It holds only for `w: 1`, and only if no other
 * owner has ever had the value. */
static void note_value(struct sim_cluster *cluster, unsigned machine, unsigned key, struct dot dot)
{
    struct ledger *ledger = &cluster->checker.ledger;
    struct mint *mint = ledger_mint_find(ledger, key, dot);
    struct value *value = &ledger->values[ledger_dot_find(ledger, key, dot)];

    if (!mint)
        return;
    if (ledger->ops[value->op].needed > 1 && cluster->checker.copies_lacking == 0)
        checker_broken(&cluster->checker, 23, (int)key, "a write with w > 1 is rescued");
    value->rescued_by |= (uint16_t)(1U << machine);
    if (mint->owned & ~(1U << machine))
        return;
    value->rescued_past_us = ledger->key[key].purged_us;
    mint->purged = false;
}

static bool may_have_lacked(const struct ledger *ledger, unsigned machine, unsigned value,
                            const struct op *put)
{
    for (const struct op *earlier = ledger->ops; earlier < put; earlier++) {
        if (earlier->key == put->key && earlier->kind != OP_GET && earlier->state != OP_REFUSED &&
            (earlier->blind ||
             (earlier->has_context && ledger_covers(ledger, &earlier->context, value))))
            return true;
    }
    return !(ledger->values[value].written >> machine & 1);
}

/* If the record also has a value from before the solo writes, its version vector is not sent whole.
 * A solo put then removes only the values that this node had at that moment. */
static void note_spared(struct ledger *ledger, unsigned machine, unsigned key, struct dot dot)
{
    const struct op *put = &ledger->ops[ledger->values[ledger_dot_find(ledger, key, dot)].op];

    for (unsigned i = 1; put->has_context && i < ledger->value_count; i++) {
        struct value *value = &ledger->values[i];

        if (ledger->ops[value->op].key == key && ledger_covers(ledger, &put->context, i) &&
            may_have_lacked(ledger, machine, i, put))
            value->spared_by |= (uint16_t)(1U << machine);
    }
}

static bool has_older_value(const struct object *object, struct bytes runs)
{
    for (unsigned i = 0; i < object->version_count; i++)
        if (!solo_runs_have(runs, object->versions[i].dot.actor.run))
            return true;
    return false;
}

void absences_on_rescuing(void *context, const struct driver_part *part, struct bytes portion)
{
    struct sim_cluster *cluster = context;
    const struct cluster *view = &part->node->cluster;
    CLEANUP(object_fini) struct object object = {0};
    struct reader reader = {.rest = portion};
    const struct bytes runs = read_sized(&reader);
    struct store_key at = {.bucket = read_sized(&reader)};
    bool spares;
    int key;

    at.key = read_sized(&reader);
    if (!object_decode(&object, read_sized(&reader)))
        return;
    cluster->absences.rescued++;
    if (types_key_find(&at) >= 0) {
        types_note_rescue(cluster, (unsigned)types_key_find(&at), &object, runs,
                          view->epoch->from->members[view->self_member].rev);
    }
    key = ledger_key_find(at.bucket, at.key);
    spares = has_older_value(&object, runs);
    for (unsigned i = 0; key >= 0 && i < object.version_count; i++) {
        const struct dot dot = object.versions[i].dot;

        if (!solo_runs_have(runs, dot.actor.run))
            continue;
        note_value(cluster, part->machine->index, (unsigned)key, dot);
        if (spares)
            note_spared(&cluster->checker.ledger, part->machine->index, (unsigned)key, dot);
    }
}

static bool has_arrived(const struct sim_cluster *cluster, const struct op *put, unsigned victim)
{
    const struct checker *checker = &cluster->checker;

    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        if (i != victim &&
            ledger_dots_covered(&checker->ledger, &checker->held[put->key][i], put->value) > 0)
            return true;
    }
    return false;
}

/* An owner that covers a value and lacks it without a reason breaks promise 3. */
void absences_check_arrived(struct sim_cluster *cluster, unsigned victim, uint64_t since_us,
                            uint64_t until_us)
{
    const struct ledger *ledger = &cluster->checker.ledger;

    for (size_t i = 0; i < ledger->op_count; i++) {
        const struct op *op = &ledger->ops[i];

        if (op->kind == OP_PUT && op->state == OP_DONE && op->begin_us > since_us &&
            op->end_us < until_us && ledger->values[op->value].mint_count > 0 &&
            !has_arrived(cluster, op, victim)) {
            checker_broken(&cluster->checker, 23, (int)op->key,
                           "value %u, which node %u acknowledged alone, has not arrived", op->value,
                           victim);
        }
    }
    types_check_arrived(cluster, since_us, until_us);
}

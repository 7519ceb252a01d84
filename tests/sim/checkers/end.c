/* SPDX-License-Identifier: Apache-2.0
 *
 * What must hold when the faults are over and the cluster is quiet. */
#include "proto/base/bits.h"
#include "tests/sim/checkers/parts.h"

static bool promised(const struct checker *checker, const struct op *op)
{
    const struct value *value = &checker->ledger.values[op->value];
    int lost = (int)BITS_COUNT(value->lost | op->lost);

    if (checker->sites.count > 0) {
        return reach_outlives(&op->reach, &checker->sites, op->begin_us, value->lost | op->lost,
                              false) ||
               (op->kind == OP_PUT && reach_outlives(&op->reach, &checker->sites, op->begin_us,
                                                     value->lost_synced | op->lost, true));
    }
    /* The cluster was forced to keep fewer copies, and then each of them was destroyed. */
    if (checker->copies_lacking > 0 && !(checker->owners[op->key] & ~op->wiped) &&
        lost >= (int)(checker->n_max - checker->copies_lacking))
        return false;
    return lost < op->owners + op->fallbacks ||
           (op->kind == OP_PUT && (int)BITS_COUNT(value->lost_synced | op->lost) < op->durable);
}

static bool is_lost(const struct checker *checker, const struct op *op)
{
    return excused(EXCUSE_COPIES_LOST, !promised(checker, op));
}

static void check_put(struct checker *checker, const struct op *op, const struct object *joined)
{
    const struct value *value = &checker->ledger.values[op->value];

    if (op->state == OP_REFUSED && (value->written || checker_live(checker, joined, op->value))) {
        checker_broken(checker, 7, (int)op->key,
                       "value %u was said not to be applied (%s), and is on disks (mask %x)",
                       op->value, op->code, value->written);
        return;
    }
    if (op->state != OP_DONE || checker_live(checker, joined, op->value))
        return;
    /* A late lww put yields to a newer write, and then has no dot. */
    if (!op->lww && ledger_dots_covered(&checker->ledger, &joined->clock, op->value) == 0) {
        if (is_lost(checker, op))
            return;
        checker_broken(checker, 1, (int)op->key,
                       "value %u was acknowledged by %d owners and %d fallbacks, and is nowhere "
                       "(copies destroyed: mask %x)",
                       op->value, op->owners, op->fallbacks, value->lost);
        return;
    }
    if (ledger_may_be_gone(&checker->ledger, op->value) || is_lost(checker, op))
        return;
    checker_broken(checker, 3, (int)op->key, "value %u is gone, though nobody replaced it",
                   op->value);
}

/* A put that was done twice is gone when either one was replaced, as long as an owner remembers it:
 * all that took it still run, and one of them had the replaced attempt. But two attempts
 * of a blind put that found different states are two writes, with different ids. */
static bool covers_twin(const struct checker *checker, const struct context *context,
                        unsigned number, const struct request_id *id)
{
    const struct value *value = &checker->ledger.values[number];
    const struct op *put = &checker->ledger.ops[value->op];
    const unsigned took = value->written & checker->owners[put->key];
    bool restarted = false;

    for (unsigned i = 0; i < LEDGER_NODES; i++)
        restarted |= took >> i & 1 && checker->started_us[i] > put->begin_us;
    for (unsigned i = 0; i < value->mint_count; i++) {
        bool same = !put->blind || put->pinned || request_id_compare(&value->mints[i].id, id) == 0;

        if (version_vector_covers(&context->clock, value->mints[i].dot) &&
            !excused(EXCUSE_DIFFERENT_ATTEMPTS, !same) &&
            !excused(EXCUSE_FORGOTTEN_ATTEMPT, restarted || !(value->mints[i].owned & took)))
            return true;
    }
    return false;
}

/* An acknowledged write's context is covered for good: what it replaced does not come back. */
static void check_replaced(struct checker *checker, const struct op *op,
                           const struct object *joined)
{
    if (op->state != OP_DONE || !op->has_context)
        return;
    if (!version_vector_descends(&joined->clock, &op->context.clock)) {
        if (is_lost(checker, op))
            return;
        checker_broken(checker, 1, (int)op->key,
                       "what the %s of client %u at %.6f replaced is not covered any more",
                       op->kind == OP_PUT ? "put" : "delete", op->client,
                       (double)op->begin_us / 1e6);
        return;
    }
    for (unsigned i = 0; i < joined->version_count; i++) {
        unsigned value = ledger_value_find(&checker->ledger, joined->versions[i].value);

        if (value == 0 || value == op->value ||
            !(ledger_covers(&checker->ledger, &op->context, value) ||
              covers_twin(checker, &op->context, value, &joined->versions[i].request_id)) ||
            is_lost(checker, op) || ledger_escapes_by_rescue(&checker->ledger, value, op))
            continue;
        checker_broken(checker, 2, (int)op->key,
                       "value %u is back, which the %s of client %u at %.6f replaced", value,
                       op->kind == OP_PUT ? "put" : "delete", op->client,
                       (double)op->begin_us / 1e6);
        return;
    }
}

static void check_siblings(struct checker *checker, unsigned key, const struct object *joined)
{
    const struct ledger *ledger = &checker->ledger;

    for (unsigned i = 0; i < joined->version_count; i++) {
        unsigned a = ledger_value_find(ledger, joined->versions[i].value);

        for (unsigned j = 0; j < joined->version_count; j++) {
            unsigned b = ledger_value_find(ledger, joined->versions[j].value);
            const struct op *later = &ledger->ops[ledger->values[b].op];

            if (a == 0 || b == 0 || a == b || !later->has_context ||
                !ledger_covers(ledger, &later->context, a) ||
                ledger_escapes_by_rescue(ledger, a, later))
                continue;
            checker_broken(checker, 3, (int)key, "value %u lives beside %u, which replaces it", a,
                           b);
            return;
        }
    }
}

/* Puts may replace each other, but one of them stays until it is deleted or expires. */
static void check_empty(struct checker *checker, unsigned key, const struct object *joined)
{
    const struct ledger *ledger = &checker->ledger;

    for (unsigned i = 0; i < joined->version_count; i++)
        if (!(joined->versions[i].flags & VERSION_DELETED))
            return;
    for (unsigned i = 0; i < ledger->op_count; i++) {
        const struct op *put = &ledger->ops[i];

        if (put->key != key || put->kind != OP_PUT || put->state != OP_DONE ||
            ledger_emptied_since(ledger, key, put->begin_us) || is_lost(checker, put))
            continue;
        checker_broken(checker, 1, (int)key,
                       "nothing is left, though value %u was acknowledged and nobody deleted "
                       "anything since",
                       put->value);
        return;
    }
}

void checker_settled(struct checker *checker, unsigned key, const struct object *joined)
{
    checker_object(checker, key, joined, "at the end");
    check_empty(checker, key, joined);
    if (ledger_class(key) == KEY_LWW)
        return;
    for (unsigned i = 0; i < checker->ledger.op_count; i++) {
        const struct op *op = &checker->ledger.ops[i];

        if (op->key != key || op->kind == OP_GET)
            continue;
        if (op->kind == OP_PUT)
            check_put(checker, op, joined);
        check_replaced(checker, op, joined);
    }
    check_siblings(checker, key, joined);
}

void checker_replicas(struct checker *checker, unsigned key, const struct bytes *encoded,
                      unsigned count)
{
    for (unsigned i = 1; i < count; i++) {
        if (bytes_equal(encoded[0], encoded[i]))
            continue;
        checker_broken(checker, 6, (int)key, "two owners hold different states (%zu, %zu bytes)",
                       encoded[0].size, encoded[i].size);
        return;
    }
}

void checker_final_read(struct checker *checker, unsigned index, const struct object *joined)
{
    const struct op *op = &checker->ledger.ops[index];
    unsigned missing = 0;

    if (op->state != OP_DONE) {
        checker_broken(checker, 14, (int)op->key, "a read of a quiet cluster fails: %s", op->code);
        return;
    }
    if (ledger_class(op->key) == KEY_LWW) {
        if (op->shown_count > 1)
            checker_broken(checker, 3, (int)op->key, "%u values under last-write-wins",
                           op->shown_count);
        return;
    }
    for (unsigned i = 0; i < joined->version_count; i++) {
        const struct version *version = &joined->versions[i];
        bool expired =
            version->expires_ms > 0 && version->expires_ms <= checker->epoch_ms + op->end_us / 1000;

        missing += !expired && !(version->flags & VERSION_DELETED) &&
                   !ledger_shows(op, ledger_value_find(&checker->ledger, version->value));
    }
    for (unsigned j = 0; j < op->shown_count; j++) {
        if (!checker_live(checker, joined, op->shown[j]))
            missing++;
    }
    if (missing > 0) {
        checker_broken(checker, 8, (int)op->key,
                       "a read through node %u of a quiet cluster shows something else than the "
                       "disks hold",
                       op->node);
    }
}

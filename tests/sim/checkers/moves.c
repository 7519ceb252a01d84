/* SPDX-License-Identifier: Apache-2.0
 *
 * What must hold while data moves, and what a change of members takes away from the promises. */
#include "proto/model/trimming.h"
#include "tests/sim/checkers/levels.h"
#include "tests/sim/checkers/parts.h"

/* A copy on a machine that is given up counts as destroyed. Once all members ignore that machine,
 * this excuses only requests that a client sends to it directly. */
void checker_sent(struct checker *checker, struct op *op, unsigned receivers)
{
    const unsigned outsiders = receivers & checker->outsiders ? checker->outsiders : 0;

    op->receivers |= (uint16_t)receivers;
    op->outsiders |= (uint16_t)outsiders;
    op->lost |= (uint16_t)(outsiders | checker->doomed);
    op->wiped |= (uint16_t)((outsiders | checker->doomed) & checker_ever_owners(checker, op->key));
}

void checker_set_outsiders(struct checker *checker, unsigned outsiders, unsigned doomed)
{
    const unsigned added = outsiders & ~checker->outsiders;

    for (unsigned i = 0; i < LEDGER_NODES; i++)
        if ((checker->doomed & ~doomed) >> i & 1) /* hints went to it until now */
            checker_given_up(checker, i);
    checker->outsiders = (uint16_t)outsiders;
    checker->doomed = (uint16_t)doomed;
    for (unsigned i = 0; added && i < checker->ledger.op_count; i++)
        if (checker->ledger.ops[i].state == OP_OPEN)
            checker_sent(checker, &checker->ledger.ops[i], added);
}

/* With one owner fewer, "all" and "majority" may mean one fewer. */
void checker_layout_has(struct checker *checker, unsigned copies)
{
    for (; checker->copies_lacking + copies < checker->n_max; checker->copies_lacking++) {
        for (unsigned i = 0; i < checker->ledger.op_count; i++) {
            struct op *op = &checker->ledger.ops[i];

            if (op->state != OP_OPEN)
                continue;
            op->needed -= op->needed > 1;
            op->needed_owners = MIN(op->needed_owners, levels_count(op->asked_owners, copies));
            op->needed_durable = MIN(op->needed_durable, copies);
        }
    }
}

static void known_to(const struct checker *checker, unsigned key, unsigned machine,
                     struct version_vector *ret_clock)
{
    version_vector_copy(ret_clock, &checker->held[key][machine]);
    version_vector_join(ret_clock, &checker->ledger.key[key].purged);
}

static bool has_synced(const struct checker *checker, unsigned key, unsigned machine,
                       const struct object *object)
{
    CLEANUP(version_vector_fini) struct version_vector known = {0};

    for (unsigned i = 0; i < object->version_count; i++) {
        const unsigned value = ledger_value_find(&checker->ledger, object->versions[i].value);

        if (value && !(checker->ledger.values[value].synced >> machine & 1) &&
            !ledger_may_be_gone(&checker->ledger, value))
            return false;
    }
    known_to(checker, key, machine, &known);
    return trimming_descends(&known, &object->clock);
}

void checker_dropped(struct checker *checker, unsigned key, const struct object *object,
                     unsigned owners)
{
    checker->drops_checked++;
    for (unsigned i = 0; i < LEDGER_NODES; i++) {
        if (owners >> i & 1 && !has_synced(checker, key, i, object))
            checker_broken(checker, 1, (int)key,
                           "a former owner drops a record that node %u has not synced", i);
    }
}

static bool is_due_at(const struct checker *checker, const struct op *write, unsigned machine,
                      bool from_all)
{
    const struct sites *sites = &checker->sites;

    if (sites->count == 0)
        return ledger_still_due(write);
    if (write->lost_silently)
        return false;
    if (from_all)
        return reach_outlives(&write->reach, sites, write->begin_us, write->wiped, false) &&
               ledger_still_due(write);
    return reach_is_due_at(&write->reach, sites, sites_find(sites, machine), write->wiped);
}

void checker_copied(struct checker *checker, unsigned key, unsigned machine, uint64_t since_us,
                    bool from_all)
{
    CLEANUP(version_vector_fini) struct version_vector known = {0};

    known_to(checker, key, machine, &known);
    for (unsigned i = 0; i < checker->ledger.op_count; i++) {
        const struct op *op = &checker->ledger.ops[i];

        if (op->key == key && op->kind != OP_GET && op->state == OP_DONE && op->end_us < since_us &&
            is_due_at(checker, op, machine, from_all) &&
            !checker_covers_write(checker, &known, op)) {
            checker_broken(checker, 8, (int)key,
                           "reads switch to node %u, which lacks the write of client %u at %.6f",
                           machine, op->client, (double)op->begin_us / 1e6);
        }
    }
}

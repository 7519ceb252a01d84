/* SPDX-License-Identifier: Apache-2.0
 *
 * Answers to clients, held against what is known when they arrive. */
#include "proto/base/bits.h"
#include "tests/sim/checkers/levels.h"
#include "tests/sim/checkers/parts.h"

/* Values that are shown: of this key, once each, none that surely was not put, none that another
 * one's writer had seen. */
bool checker_shown(struct checker *checker, const struct op *op)
{
    const struct ledger *ledger = &checker->ledger;

    for (unsigned i = 0; i < op->shown_count; i++) {
        unsigned value = op->shown[i];
        const struct op *put = &ledger->ops[ledger->values[value].op];

        if (put->key != op->key || put->state == OP_REFUSED) {
            checker_broken(checker, put->key != op->key ? 4 : 7, (int)op->key,
                           "value %u is shown, whose put %s", value,
                           put->key != op->key ? "was to another key" : "was said to have failed");
            return false;
        }
        for (unsigned j = 0; j < op->shown_count; j++) {
            const struct op *other = &ledger->ops[ledger->values[op->shown[j]].op];

            if (i == j || (op->shown[j] != value &&
                           (!other->has_context || !ledger_covers(ledger, &other->context, value) ||
                            ledger_escapes_by_rescue(ledger, value, other))))
                continue;
            checker_broken(checker, 3, (int)op->key,
                           op->shown[j] == value ? "value %u is shown twice"
                                                 : "value %u is shown beside %u, which replaces it",
                           value, op->shown[j]);
            return false;
        }
    }
    return true;
}

/* An answer's context covers only values that were shown, or that a write meant to replace. */
static void check_claim(struct checker *checker, const struct op *op, const struct op *shown,
                        struct dot dot)
{
    unsigned value = ledger_dot_find(&checker->ledger, op->key, dot);

    if (excused(EXCUSE_DAMAGED_LAST_COPY, dot.actor.run == 0 && checker->any_lost))
        return; /* it stands for a damaged record, and names no value */
    if (value != 0 && (ledger_shows(shown, value) || ledger_may_be_gone(&checker->ledger, value)))
        return;
    checker_broken(checker, 5, (int)op->key,
                   "client %u's context covers counter %llu of actor %04x.%u (value %u), "
                   "which it was not shown",
                   op->client, (unsigned long long)dot.counter, (unsigned)(dot.actor.run & 0xffff),
                   dot.actor.e, value);
}

static void check_claims(struct checker *checker, const struct op *op, const struct op *shown)
{
    const struct ledger *ledger = &checker->ledger;
    const struct version_vector *claimed = &ledger->key[op->key].claimed;

    for (unsigned i = 0; i < op->covers.clock.count; i++) {
        struct dot dot = op->covers.clock.at[i];

        for (; dot.counter > 0 && !version_vector_covers(claimed, dot); dot.counter--)
            check_claim(checker, op, shown, dot);
    }
}

bool checker_covers_write(const struct checker *checker, const struct version_vector *clock,
                          const struct op *write)
{
    const struct value *value = &checker->ledger.values[write->value];

    if (write->has_context && !version_vector_descends(clock, &write->context.clock))
        return false;
    if (write->kind != OP_PUT || ledger_dots_covered(&checker->ledger, clock, write->value) > 0)
        return true;
    /* An attempt that finds its put replaced is acknowledged without a dot of its own. */
    return (write->lww || value->mint_count > 1) &&
           ledger_may_be_gone(&checker->ledger, write->value);
}

bool checker_overlaps(const struct checker *checker, const struct op *write, const struct op *read)
{
    if (write->key != read->key || write->kind == OP_GET || write->state != OP_DONE ||
        write->end_us >= read->begin_us)
        return false;
    if (checker->sites.count == 0)
        return ledger_still_due(write) && write->owners + read->owners > (int)checker->n_max;
    return !write->lost_silently &&
           reach_overlaps(&write->reach, &read->reach, &checker->sites, write->wiped);
}

/* Finds a write that the read does not know, the slow way. False: the read need know none. */
static bool find_overlap(struct checker *checker, const struct op *op)
{
    const struct ledger *ledger = &checker->ledger;
    bool any = false;

    for (unsigned i = 0; i < ledger->op_count; i++) {
        const struct op *write = &ledger->ops[i];

        if (!checker_overlaps(checker, write, op))
            continue;
        any = true;
        if (checker_covers_write(checker, &op->covers.clock, write))
            continue;
        checker_broken(checker, 8, (int)op->key,
                       "a read of %d owners by client %u does not know the %s of %s %u at %.6f, "
                       "which %d owners took",
                       op->owners, op->client, write->kind == OP_PUT ? "put" : "delete",
                       write->value ? "value" : "client",
                       write->value ? write->value : write->client, (double)write->begin_us / 1e6,
                       write->owners);
        break;
    }
    return any;
}

/* R + W > N among owners: the read shows the write, or what came after it. */
static void check_overlap(struct checker *checker, const struct op *op)
{
    if (checker->sites.count > 0 ||
        !version_vector_descends(&op->covers.clock, &op->due[op->owners].clock))
        checker->overlaps_checked += find_overlap(checker, op);
    else
        checker->overlaps_checked += op->due[op->owners].clock.count > 0;
}

/* Whether the disks bear out the acks of a put. The machines in `others` count as having it, too.
 */
static bool acks_are_true(const struct checker *checker, const struct op *op, unsigned others)
{
    const struct value *value = &checker->ledger.values[op->value];
    const unsigned owners = checker_ever_owners(checker, op->key);
    const unsigned written = value->written | others, synced = value->synced | others;

    for (unsigned site = 0; site < checker->sites.count; site++) {
        const struct reach_counts *at = &op->reach.at[site];
        const unsigned here = written & checker->sites.machines[site];

        if (BITS_COUNT(here & owners) < at->owners ||
            BITS_COUNT(here) < (unsigned)at->owners + at->fallbacks ||
            BITS_COUNT(here & synced) < at->durable)
            return false;
    }
    return (int)BITS_COUNT(written & owners) >= op->owners &&
           (int)BITS_COUNT(written) >= op->owners + op->fallbacks &&
           (int)BITS_COUNT(synced) >= op->durable;
}

static void check_acks_on_disks(struct checker *checker, const struct op *op)
{
    const struct ledger *ledger = &checker->ledger;
    const struct value *value = &ledger->values[op->value];
    const struct ledger_key *key = &ledger->key[op->key];
    /* After a purge, the records that have replaced the value no longer name its dot. */
    const bool purged = ledger_dots_covered(ledger, &key->purged, op->value) > 0;
    /* A late attempt yields to a newer write. It gets no dot, and spreads that write instead. */
    const bool may_have_yielded =
        op->lww && (value->mint_count == 0 || op->attempts > 1 || op->forwarded);

    checker->acks_checked++;
    if (acks_are_true(checker, op, 0) ||
        excused(EXCUSE_REPLACED_BEFORE_ACK,
                acks_are_true(checker, op, purged ? key->stored_on : value->outdated_on)) ||
        excused(EXCUSE_LAST_WRITE_WINS,
                may_have_yielded && acks_are_true(checker, op, key->stored_on)))
        return;
    checker_broken(checker, 7, (int)op->key,
                   "value %u: acks say %d owners, %d fallbacks, %d durable; it is written on the "
                   "machines of mask %x, synced on %x, and replaced on %x",
                   op->value, op->owners, op->fallbacks, op->durable, value->written, value->synced,
                   value->outdated_on);
}

/* Reported acks: enough of them, and not more than there are copies on disks. */
static void check_acks(struct checker *checker, const struct op *op)
{
    unsigned all = (unsigned)op->owners + (unsigned)op->fallbacks;
    unsigned owners = checker_ever_owners(checker, op->key);
    /* Perhaps: then nothing is written, so nothing is synced or sent to other regions. */
    bool of_nothing = op->kind == OP_DELETE && (op->blind || op->context.clock.count == 0);

    bool enough = all >= op->needed && (unsigned)op->owners >= op->needed_owners &&
                  (of_nothing || ((unsigned)op->durable >= op->needed_durable &&
                                  reach_is_enough(&op->reach, &checker->sites)));

    if (op->owners < 0 || op->fallbacks < 0 || op->durable < 0 || !enough ||
        (unsigned)op->owners > BITS_COUNT(owners)) {
        checker_broken(checker, 7, (int)op->key,
                       "acks %d owners %d fallbacks %d durable for w=%u pw=%u dw=%u", op->owners,
                       op->fallbacks, op->durable, op->needed, op->needed_owners,
                       op->needed_durable);
        return;
    }
    if (op->syncs && !of_nothing && (unsigned)op->durable < all) {
        checker_broken(checker, 7, (int)op->key,
                       "a write with dw=%u counts %u copies, of which only %d are synced",
                       op->needed_durable, all, op->durable);
        return;
    }
    if (op->kind == OP_PUT &&
        !excused(EXCUSE_LEFT_OUT,
                 op->left_out && checker->ledger.values[op->value].mint_count == 0))
        check_acks_on_disks(checker, op);
}

/* The last write that the read must know; NULL: none. */
static const struct op *last_due(const struct checker *checker, const struct op *read)
{
    const struct op *ops = checker->ledger.ops;
    const unsigned last = read->due[read->owners].last_write;

    if (checker->sites.count == 0)
        return last > 0 && ledger_still_due(&ops[last - 1]) ? &ops[last - 1] : NULL;
    for (const struct op *write = read; write > ops;)
        if (checker_overlaps(checker, --write, read))
            return write;
    return NULL;
}

/* The same for last-write-wins: the read shows nothing that was written before the last
 * acknowledged write began. */
static void check_last_write(struct checker *checker, const struct op *read)
{
    const struct ledger *ledger = &checker->ledger;
    const struct value *shown = &ledger->values[read->shown_count > 0 ? read->shown[0] : 0];
    const struct op *write = last_due(checker, read);
    const uint64_t clocks_us = (uint64_t)(checker->time_ahead_ms - checker->time_behind_ms) * 1000;
    uint64_t since_us;

    if (!write || read->head || write->begin_us < clocks_us)
        return;
    since_us = write->begin_us - clocks_us;
    checker->overlaps_checked++;
    if (shown->mint_count > 0 ? shown->mints[shown->mint_count - 1].at_us >= since_us
                              : ledger_emptied_since(ledger, read->key, since_us))
        return;
    if (read->shown_count > 0 && ledger_emptied_since(ledger, read->key, write->begin_us) &&
        ledger_escapes_by_rescue(ledger, read->shown[0], write))
        return;
    checker_broken(
        checker, 12, (int)read->key,
        "client %u reads what was written before the acknowledged %s of client %u at %.6f",
        read->client, write->kind == OP_PUT ? "put" : "delete", write->client,
        (double)write->begin_us / 1e6);
}

/* The read before a delete or an overwrite succeeds without a quorum if no owner has a readable
 * copy. Its context then covers only the dot that stands for the damaged record. */
static bool prepares_write_of_lost_key(const struct checker *checker, const struct op *op)
{
    const struct version_vector *clock = &op->covers.clock;

    return checker->any_lost && op->head && clock->count == 1 && clock->at[0].actor.run == 0;
}

bool checker_discount_outsiders(const struct checker *checker, struct op *read)
{
    bool any = false;

    if (!read->outsiders)
        return true;
    if (checker->sites.count == 0)
        return !excused(EXCUSE_OLD_DATA, read->owners <= (int)BITS_COUNT(read->outsiders));
    for (unsigned site = 0; site < checker->sites.count; site++) {
        struct reach_counts *at = &read->reach.at[site];

        if (at->owners > BITS_COUNT(read->outsiders & checker->sites.machines[site])) {
            any = true;
        } else if (excused(EXCUSE_OLD_DATA, at->owners > 0)) {
            at->owners = 0;
            read->reach.quorum = RPC_QUORUM_LOCAL;
        }
    }
    return any;
}

static void check_read(struct checker *checker, struct op *op)
{
    unsigned counted = (unsigned)MAX(op->owners, 0) + (unsigned)MAX(op->fallbacks, 0);

    if (excused(EXCUSE_DAMAGED_LAST_COPY, prepares_write_of_lost_key(checker, op)))
        return;
    if (counted < op->needed || op->owners < (int)op->needed_owners ||
        (checker->sites.count == 0 && op->owners > (int)checker->n_max) ||
        !reach_is_enough(&op->reach, &checker->sites)) {
        checker_broken(checker, 7, (int)op->key, "a read of r=%u pr=%u counts %d owners, %d others",
                       op->needed, op->needed_owners, op->owners, op->fallbacks);
        return;
    }
    if (!op->head && op->shown_count == 0 && op->covers.clock.count == 0 &&
        op->owners < (int)op->needed && !excused(EXCUSE_NOTFOUND_OK, op->notfound_ok)) {
        checker_broken(checker, 8, (int)op->key,
                       "\"not found\" for r=%u, and only %d owners said so", op->needed,
                       op->owners);
        return;
    }
    if (!checker_discount_outsiders(checker, op))
        return;
    version_vector_join(&op->covers.clock, &checker->ledger.key[op->key].purged);
    for (unsigned i = 0;
         i < op->shown_count && op->begin_us > checker->ledger.key[op->key].purged_us; i++)
        checker_not_purged(checker, op->key, op->shown[i], NULL);
    if (op->has_context && !checker_context_met(checker, op))
        checker_broken(checker, 8, (int)op->key, "a read does not cover the context it was given");
    if (op->level != CONSISTENCY_NONE)
        levels_check_read(checker, op);
    if (ledger_class(op->key) != KEY_LWW)
        check_overlap(checker, op);
    else
        check_last_write(checker, op);
}

static void check_success(struct checker *checker, struct op *op)
{
    struct op own = *op;

    checker->answers_checked++;
    if (checker->sites.count > 0) {
        const struct reach_needs needs = reach_needs(&op->reach, op->reach.site);

        op->needed = needs.all;
        op->needed_owners = needs.owners;
        op->needed_durable = needs.durable;
    }
    if (checker->all_up && op->fallbacks > 0 && op->owners < (int)op->needed)
        checker_broken(checker, 27, (int)op->key, "a fallback counts, although all owners are up");
    if (!checker_shown(checker, op))
        return;
    if (op->kind == OP_GET)
        check_read(checker, op);
    else
        check_acks(checker, op);
    if (op->kind == OP_PUT && op->left_out) {
        op->state = OP_REFUSED; /* so its value must never appear */
        return;
    }
    if (op->kind != OP_GET)
        ledger_add_due(&checker->ledger, op, checker->n_max);
    if (!op->told || op->head || op->kind == OP_DELETE || ledger_class(op->key) != KEY_STRICT)
        return;
    if (op->kind == OP_PUT && op->shown_count == 0) {
        own.shown = &own.value;
        own.shown_count = 1;
    }
    check_claims(checker, op, &own);
}

static bool takes_turns(const struct op *op)
{
    return op->by_library && op->blind && !op->lww && op->kind != OP_GET;
}

/* Whether libshoal has left this write out for a later one of its kind, which it has sent and just
 * reported as a success (proto/client/ORDER.md). The two must have the same counts and context. */
static bool has_cover(const struct ledger *ledger, const struct op *op)
{
    for (const struct op *later = op + 1; later < ledger->ops + ledger->op_count; later++) {
        if (later->key == op->key && later->kind == op->kind && later->level == op->level &&
            takes_turns(later) && !later->left_out && later->state == OP_DONE &&
            later->end_us == op->end_us && later->owners == op->owners &&
            later->fallbacks == op->fallbacks && later->durable == op->durable &&
            version_vector_descends(&op->covers.clock, &later->covers.clock))
            return takes_turns(op);
    }
    return false;
}

void checker_answered(struct checker *checker, unsigned index)
{
    struct op *op = &checker->ledger.ops[index];

    if (op->left_out && !has_cover(&checker->ledger, op)) {
        checker_broken(checker, 7, (int)op->key,
                       "client %u's write succeeds unsent, and no later one stands in for it",
                       op->client);
    }
    if (op->state == OP_DONE && !op->scans)
        check_success(checker, op);
    ledger_end(&checker->ledger, index);
}

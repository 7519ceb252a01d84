/* SPDX-License-Identifier: Apache-2.0
 *
 * Judges a whole walk: its order, and what it must show.
 *
 * A *position* is a place and a key, counted in the walk's direction. An entry does not say under
 * which of its values it comes, so the checker tries each of them. */
#include "proto/base/bits.h"
#include "tests/sim/world/cluster.h"

enum { POSITIONS = DOCUMENT_PLACES * LEDGER_KEYS, OPS_CHECKED = 3000, ROUNDING_US = 2000 };

/* The keys of a bucket are numbered in the order of their names. */
static unsigned position_of(const struct walk *walk, unsigned place, unsigned key)
{
    const unsigned position = place * LEDGER_KEYS + key;

    return walk->options.reverse ? POSITIONS - 1 - position : position;
}

/* Whether no position from `from` on and before `to` is due. */
static bool may_skip(const bool *due, unsigned from, unsigned to)
{
    return from <= to && !memchr(due + from, true, to - from);
}

/* `next[n]` says that the entries so far can be read in such a way that the walk goes on at n. */
static void step_over(const struct walk *walk, const struct walk_entry *entry, const bool *due,
                      bool next[static POSITIONS + 1])
{
    bool before[POSITIONS + 1];

    memcpy(before, next, sizeof(before));
    memset(next, false, sizeof(before));
    for (unsigned place = 0; place < DOCUMENT_PLACES; place++) {
        const unsigned position = position_of(walk, place, entry->key);

        for (unsigned from = 0; entry->places >> place & 1 && from <= position; from++)
            next[position + 1] |= before[from] && may_skip(due, from, position);
    }
}

/* Whether the entries can be read as rising positions that pass none of those that are due. */
static bool is_in_order(const struct walk *walk, const bool due[static POSITIONS])
{
    bool next[POSITIONS + 1] = {true};

    for (unsigned i = 0; i < walk->entry_count; i++)
        step_over(walk, &walk->entries[i], due, next);
    for (unsigned from = 0; from <= POSITIONS; from++)
        if (next[from] && (!walk->complete || may_skip(due, from, POSITIONS)))
            return true;
    return false;
}

static void check_repeats(struct sim_cluster *cluster, const struct walk *walk, unsigned key)
{
    unsigned count = 0, alone_on = WALK_PAGES_MAX;
    uint32_t places = 0;

    for (const struct walk_entry *at = walk->entries; at < walk->entries + walk->entry_count;
         at++) {
        if (at->key != key)
            continue;
        if (at->value_count == 1 && at->page == alone_on)
            walk_broken(cluster, walk, (int)key, "a key without siblings comes twice on a page");
        if (at->value_count == 1)
            alone_on = at->page;
        places |= at->places;
        count++;
    }
    if (count > BITS_COUNT(places))
        walk_broken(cluster, walk, (int)key, "a key comes twice under one term");
}

static bool shows_key(const struct walk *walk, unsigned key)
{
    for (unsigned i = 0; i < walk->entry_count; i++)
        if (walk->entries[i].key == key)
            return true;
    return false;
}

static bool is_one_round(const struct walk *walk)
{
    return walk->complete && walk->page_count == 1 && !walk->pages[0].several_rounds;
}

/* --- plain keys --- */

static bool all_pages_know(const struct checker *checker, const struct walk *walk,
                           const struct op *write)
{
    for (unsigned i = 0; i < walk->page_count; i++)
        if (!walk_page_knows(checker, &walk->pages[i], write))
            return false;
    return true;
}

/* With `lww`, an earlier write wins if its node's time was ahead. */
static bool may_lose_by_stamp(const struct checker *checker, const struct op *put)
{
    const struct removals *blind = &checker->ledger.key[put->key].blind;
    const uint64_t clocks_us = (uint64_t)(checker->time_ahead_ms - checker->time_behind_ms) * 1000;
    const bool is_latest = &checker->ledger.ops[blind->latest_op] == put;

    return ledger_class(put->key) != KEY_LWW ||
           (is_latest ? blind->second_us : blind->latest_us) + clocks_us + ROUNDING_US >=
               put->begin_us;
}

static bool stays(const struct checker *checker, const struct op *put)
{
    return !ledger_may_be_replaced(&checker->ledger, put->value) &&
           !(put->expires && (checker->wrong_clocks || checker_expired(checker, put->value))) &&
           !(put->lww && may_lose_by_stamp(checker, put));
}

/* Only a write that begins later can replace the value of a strict key. */
static bool goes_on_matching(const struct ledger *ledger, const struct walk *walk,
                             const struct op *put)
{
    for (const struct op *op = put; op < ledger->ops + ledger->op_count; op++) {
        if (op->key == put->key && op->kind != OP_GET && op->state != OP_REFUSED &&
            (op->kind == OP_DELETE ||
             !inquiry_matches(&walk->inquiry, ledger->values[op->value].document)))
            return false;
    }
    return ledger_class(put->key) == KEY_STRICT;
}

static void check_key(struct sim_cluster *cluster, const struct walk *walk, unsigned key,
                      bool due[static POSITIONS])
{
    const struct checker *checker = &cluster->checker;
    const struct ledger *ledger = &checker->ledger;
    const struct op *latest = NULL;

    for (unsigned i = ledger->op_count - MIN(ledger->op_count, OPS_CHECKED); i < ledger->op_count;
         i++) {
        const struct op *put = &ledger->ops[i];
        const unsigned document = ledger->values[put->value].document;

        if (put->kind != OP_PUT || put->key != key || !inquiry_matches(&walk->inquiry, document) ||
            !all_pages_know(checker, walk, put))
            continue;
        latest = put;
        if (!stays(checker, put))
            continue;
        cluster->queries.counts.stayed++;
        due[position_of(walk, document_place(document, &walk->inquiry), key)] = true;
        if (!is_in_order(walk, due))
            walk_broken(cluster, walk, (int)key, "value %u stays, but does not come in place %u",
                        put->value, document_place(document, &walk->inquiry));
    }
    if (!latest || !is_one_round(walk) || !goes_on_matching(ledger, walk, latest))
        return;
    cluster->queries.counts.busy += !stays(checker, latest);
    if (!shows_key(walk, key))
        walk_broken(cluster, walk, (int)key, "a key is missing that has matched since value %u",
                    latest->value);
}

/* --- registers --- */

static bool is_lasting_match(const struct history_op *op, const struct inquiry *inquiry)
{
    return op->method == RPC_REGISTER_PUT && op->ttl_ms == 0 &&
           history_value_matches(op->value, inquiry);
}

/* Whether the write may have changed some owner's copy after `put` began. */
static bool may_follow(const struct history_op *op, const struct history_op *put)
{
    if (op == put || op->method == RPC_REGISTER_GET)
        return false;
    if (op->has_id)
        return op->applied_us >= put->begin_us;
    return (op->outcome == HISTORY_DONE || op->outcome == HISTORY_UNKNOWN) &&
           op->end_us >= put->begin_us;
}

/* The last put that was acknowledged before this time, or NULL. */
static const struct history_op *last_put(const struct history *history, uint64_t before_us)
{
    for (unsigned i = history->count; i > 0; i--) {
        const struct history_op *op = &history->ops[i - 1];

        if (op->method == RPC_REGISTER_PUT && op->outcome == HISTORY_DONE && op->end_us < before_us)
            return op;
    }
    return NULL;
}

static void check_register(struct sim_cluster *cluster, const struct walk *walk, unsigned number)
{
    const struct register_key *held = &cluster->register_checker.keys[number];
    const struct history *history = &held->history;
    const struct history_op *put =
        last_put(history, history->ops[walk->pages[0].history_ops[number]].begin_us);
    bool is_busy = false, has_failed_write = false;

    if (!put || !is_lasting_match(put, &walk->inquiry) || !walk->complete || held->excused_us)
        return;
    for (const struct history_op *op = history->ops; op < history->ops + history->count; op++) {
        if (!may_follow(op, put))
            continue;
        if (is_one_round(walk) && is_lasting_match(op, &walk->inquiry))
            is_busy = true;
        else if (op->outcome == HISTORY_DONE)
            return;
        else /* or it is still under way */
            has_failed_write = true;
    }
    cluster->queries.counts.stayed += !has_failed_write && !is_busy;
    cluster->queries.counts.busy += !has_failed_write && is_busy;
    if (!shows_key(walk, register_names[number]) &&
        !excused(EXCUSE_FAILED_WRITE, has_failed_write)) {
        walk_broken(cluster, walk, (int)register_names[number],
                    "a register is missing that has matched since %.6f",
                    (double)put->begin_us / 1e6);
    }
}

void walk_judge(struct sim_cluster *cluster, const struct walk *walk)
{
    const struct bytes bucket = ledger_bucket(query_buckets[walk->bucket]);
    bool due[POSITIONS] = {0};

    if (!is_in_order(walk, due))
        walk_broken(cluster, walk, -1, "its entries are out of order");
    if (walk->warned)
        walk_broken(cluster, walk, -1, "it is `incomplete`, where it must fail");
    for (unsigned key = 0; key < LEDGER_KEYS; key++) {
        check_repeats(cluster, walk, key);
        if (!walk->options.registers && bytes_equal(ledger_bucket(key), bucket))
            check_key(cluster, walk, key, due);
    }
    for (unsigned number = 0; number < REGISTER_KEYS; number++)
        if (walk_has_register(cluster, walk, number))
            check_register(cluster, walk, number);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Judges what the page of a query shows. Each page is a get in the ledger, so it has the excuses
 * that other reads have. A page of registers is also a get in the history of each. */
#include "tests/sim/checkers/parts.h"
#include "tests/sim/world/cluster.h"

#include <stdarg.h>
#include <stdio.h>

enum { OPS_CHECKED = 1000, ROUNDING_MS = 2 };

static void print_walk(const struct ledger *ledger, const struct walk *walk)
{
    for (unsigned page = 0; page < walk->page_count; page++) {
        const struct op *op = &ledger->ops[walk->pages[page].op];

        printf("  page from node %u, %.6f to %.6f%s%s:", op->node, (double)op->begin_us / 1e6,
               (double)op->end_us / 1e6, walk->pages[page].disputed ? ", disputed" : "",
               walk->pages[page].several_rounds ? ", several rounds" : "");
        for (const struct walk_entry *at = walk->entries; at < walk->entries + walk->entry_count;
             at++) {
            if (at->page == page)
                printf(" %s (%u values, places %#x)", ledger_key_name(at->key), at->value_count,
                       at->places);
        }
        printf("\n");
    }
}

void walk_broken(struct sim_cluster *cluster, const struct walk *walk, int key, const char *format,
                 ...)
{
    const struct rpc_options *options = &walk->options;
    const struct bytes bucket = ledger_bucket(query_buckets[walk->bucket]);
    CLEANUP(buffer_fini) struct buffer query = {0};
    char text[512];
    va_list arguments;

    if (cluster->checker.failed)
        return;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    inquiry_write(&walk->inquiry, &query);
    checker_broken(
        &cluster->checker, QUERIES_PROMISE, options->registers ? -1 : key,
        "query %.*s of the %s in %.*s, %s, limit %u, r %d, level %s: %s", (int)query.size,
        (const char *)query.data, options->registers ? "registers" : "keys", (int)bucket.size,
        (const char *)bucket.data, options->reverse ? "reversed" : "forward", options->limit,
        options->r, options->consistency ? consistency_name(options->consistency) : "none", text);
    for (unsigned number = 0; number < REGISTER_KEYS; number++)
        if (walk_has_register(cluster, walk, number) && key == (int)register_names[number])
            history_print(&cluster->register_checker.keys[number].history, cluster->heap.now_us);
    print_walk(&cluster->checker.ledger, walk);
}

bool walk_has_register(const struct sim_cluster *cluster, const struct walk *walk, unsigned number)
{
    return walk->options.registers && number < cluster->registers.style.keys &&
           bytes_equal(ledger_bucket(register_names[number]),
                       ledger_bucket(query_buckets[walk->bucket]));
}

/* --- quorums --- */

static unsigned owners_needed(const struct checker *checker, int32_t r)
{
    const unsigned copies = checker->n_max - checker->copies_lacking;

    if (r == RPC_QUORUM_ONE)
        return 1;
    if (r == RPC_QUORUM_ALL)
        return copies;
    return r < 0 ? copies / 2 + 1 : MIN((unsigned)r, copies);
}

void walk_page_begin(struct sim_cluster *cluster, struct walk *walk, unsigned node)
{
    struct checker *checker = &cluster->checker;
    struct walk_page *page = &walk->pages[walk->page_count];
    const struct history_op get = {
        .caller = HISTORY_LISTER, .method = RPC_REGISTER_GET, .min = INT64_MIN, .max = INT64_MAX};
    struct op read = {.kind = OP_GET,
                      .client = WORKLOAD_CLIENTS,
                      .node = node,
                      .key = query_buckets[walk->bucket],
                      .begin_us = cluster->heap.now_us,
                      .scans = true,
                      .attempts = 1,
                      .needed = owners_needed(checker, walk->options.r)};

    checker_sent(checker, &read, 1U << node);
    *page = (struct walk_page){.op = ledger_begin(&checker->ledger, &read, 0)};
    for (unsigned number = 0; number < REGISTER_KEYS; number++) {
        if (!walk_has_register(cluster, walk, number))
            continue;
        page->history_ops[number] = register_checker_begin(cluster, number, &get);
    }
}

/* Gives the page the counts that its quorum stands for. */
static void assume_counts(const struct checker *checker, const struct walk *walk, struct op *read)
{
    if (checker->sites.count > 0) {
        read->reach = reach_asked(&walk->options, true);
        reach_answered(&read->reach, &checker->sites, read->node,
                       read->outsiders ? 0 : read->begin_us, (struct reach_counts){0}, NULL);
    }
    checker_assume_quorum(checker, read);
    if (!checker_discount_outsiders(checker, read))
        read->owners = 0;
}

/* A global quorum need not include the node's own region, and the page does not say which ones have
 * answered. So it is only sure to know a write that has a majority in most regions. */
static bool meets_any_global_quorum(const struct sites *sites, const struct op *write,
                                    const struct op *read)
{
    unsigned won = 0, all = 0;

    for (unsigned site = 0; site < sites->count; site++) {
        const struct reach_counts *at = &write->reach.at[site];

        if (at->most != read->reach.at[site].most || (at->most > 0 && !at->lasts))
            return false;
        won += 2 * at->owners > at->most;
        all += at->most > 0;
    }
    return 2 * won > all && !write->wiped;
}

bool walk_page_knows(const struct checker *checker, const struct walk_page *page,
                     const struct op *write)
{
    const struct op *read = &checker->ledger.ops[page->op];
    struct op of_key;

    if (write->kind == OP_GET || read->owners == 0)
        return false;
    of_key = *read;
    of_key.key = write->key;
    return checker_overlaps(checker, write, &of_key) &&
           (read->reach.quorum != RPC_QUORUM_GLOBAL ||
            meets_any_global_quorum(&checker->sites, write, read));
}

/* --- plain keys --- */

static bool is_replaced_by(const struct checker *checker, unsigned number, const struct op *write)
{
    const struct ledger *ledger = &checker->ledger;
    const struct value *value = &ledger->values[number];
    const uint64_t clocks_us = (uint64_t)(checker->time_ahead_ms - checker->time_behind_ms) * 1000;

    if (ledger_class(write->key) == KEY_LWW) {
        return value->mint_count > 0 &&
               value->mints[value->mint_count - 1].at_us + clocks_us < write->begin_us &&
               !ledger_escapes_by_rescue(ledger, number, write);
    }
    return write->has_context && value->mint_count == 1 &&
           ledger_dots_covered(ledger, &ledger->key[write->key].purged, number) == 0 &&
           ledger_dots_covered(ledger, &write->context.clock, number) > 0;
}

/* Whether the value had expired when the page began, by the time of every node. */
static bool had_expired(const struct checker *checker, unsigned number, const struct op *read)
{
    const struct value *value = &checker->ledger.values[number];
    const uint64_t earliest_ms =
        checker->epoch_ms + read->begin_us / 1000 + (uint64_t)checker->time_behind_ms;

    for (unsigned i = 0; i < value->mint_count; i++) {
        if (value->mints[i].expires_ms == 0 ||
            value->mints[i].expires_ms + ROUNDING_MS > earliest_ms)
            return false;
    }
    return value->mint_count > 0 && !checker->wrong_clocks;
}

static void check_value(struct sim_cluster *cluster, const struct walk *walk, const struct op *read,
                        unsigned value)
{
    struct checker *checker = &cluster->checker;
    const struct ledger *ledger = &checker->ledger;

    if (had_expired(checker, value, read))
        walk_broken(cluster, walk, (int)read->key, "value %u has expired", value);
    if (read->owners > 0 && read->begin_us > ledger->key[read->key].purged_us)
        checker_not_purged(checker, read->key, value, NULL);
    for (unsigned i = ledger->op_count - MIN(ledger->op_count, OPS_CHECKED); i < ledger->op_count;
         i++) {
        const struct op *write = &ledger->ops[i];

        if (write->key == read->key &&
            walk_page_knows(checker, &walk->pages[walk->page_count - 1], write) &&
            is_replaced_by(checker, value, write))
            walk_broken(cluster, walk, (int)read->key, "value %u was replaced at %.6f", value,
                        (double)write->begin_us / 1e6);
    }
}

static void take_values(struct sim_cluster *cluster, struct walk *walk, struct walk_entry *entry,
                        const msgpack_object_array *values)
{
    struct checker *checker = &cluster->checker;
    struct op read = checker->ledger.ops[walk->pages[entry->page].op];
    unsigned shown[SEEN_VALUES_MAX];

    read.key = entry->key;
    read.shown = shown;
    for (; read.shown_count < MIN(values->size, SEEN_VALUES_MAX); read.shown_count++) {
        struct bytes bytes;
        const unsigned value =
            unpack_bytes(unpack_find(&values->ptr[read.shown_count], "value"), &bytes)
                ? ledger_value_find(&checker->ledger, bytes)
                : 0;

        if (value == 0) {
            walk_broken(cluster, walk, (int)entry->key, "it shows a value that nobody put");
            return;
        }
        shown[read.shown_count] = value;
        if (inquiry_matches(&walk->inquiry, checker->ledger.values[value].document))
            entry->places |= UINT32_C(1) << document_place(checker->ledger.values[value].document,
                                                           &walk->inquiry);
    }
    if (!checker_shown(checker, &read))
        return;
    for (unsigned i = 0; i < read.shown_count; i++)
        check_value(cluster, walk, &read, shown[i]);
}

/* --- registers --- */

static void take_state(struct sim_cluster *cluster, struct walk *walk, struct walk_entry *entry,
                       const msgpack_object *state)
{
    struct register_answer answer = {.outcome = HISTORY_DONE};
    unsigned number = 0;
    struct bytes value;

    while (number < REGISTER_KEYS && register_names[number] != entry->key)
        number++;
    if (!walk_has_register(cluster, walk, number) || unpack_find(state, "unsettled") ||
        !unpack_bytes(unpack_find(state, "value"), &value) ||
        !unpack_uint(unpack_find(state, "version"), UINT64_MAX, &answer.version) ||
        !history_value_decode(value, &answer.value)) {
        walk_broken(cluster, walk, (int)entry->key,
                    "it shows a guess, or a register that nobody wrote");
        return;
    }
    if (history_value_matches(answer.value, &walk->inquiry))
        entry->places = UINT32_C(1)
                        << document_place(history_document(answer.value), &walk->inquiry);
    register_checker_answered(cluster, number, walk->pages[entry->page].history_ops[number],
                              &answer);
}

/* Unless the page shows the register, its get tells nothing. walks.c judges the omission. */
static void end_history_op(struct sim_cluster *cluster, unsigned number, unsigned history_op)
{
    struct register_key *held = &cluster->register_checker.keys[number];

    if (held->history.ops[history_op].outcome != HISTORY_UNKNOWN)
        return;
    held->history.ops[history_op].outcome = HISTORY_REFUSED;
    held->history.ops[history_op].end_us = cluster->heap.now_us;
}

/* --- pages --- */

static void take_entry(struct sim_cluster *cluster, struct walk *walk, const msgpack_object *packed)
{
    const msgpack_object *values = unpack_find(packed, "values");
    struct walk_entry *entry = &walk->entries[walk->entry_count];
    struct bytes name;
    const int key = unpack_bytes(unpack_find(packed, "key"), &name)
                        ? ledger_key_find(ledger_bucket(query_buckets[walk->bucket]), name)
                        : -1;

    if (key < 0 || (walk->options.return_body && (!values || values->via.array.size == 0))) {
        walk_broken(cluster, walk, key, "it shows a key that nobody put, or one without values");
        return;
    }
    walk->entry_count++;
    *entry = (struct walk_entry){.key = (unsigned)key, .page = walk->page_count - 1};
    if (!walk->options.return_body) {
        entry->places = UINT32_MAX;
        return;
    }
    entry->value_count = values->via.array.size;
    if (walk->options.registers)
        take_state(cluster, walk, entry, values->via.array.ptr);
    else
        take_values(cluster, walk, entry, &values->via.array);
    if (entry->places == 0)
        walk_broken(cluster, walk, key, "no value of %s matches", ledger_key_name(entry->key));
}

void walk_page_end(struct sim_cluster *cluster, struct walk *walk, const msgpack_object *entries,
                   unsigned count)
{
    const struct walk_page *page = &walk->pages[walk->page_count];
    struct op *read = &cluster->checker.ledger.ops[page->op];
    struct query_counts *counts = &cluster->queries.counts;

    read->state = entries ? OP_DONE : OP_REFUSED;
    read->end_us = cluster->heap.now_us;
    checker_answered(&cluster->checker, page->op);
    if (entries) {
        assume_counts(&cluster->checker, walk, read);
        walk->page_count++;
        counts->pages++;
        counts->entries += count;
        counts->disputed += page->disputed;
    }
    for (unsigned i = 0; entries && i < count && !cluster->checker.failed; i++)
        take_entry(cluster, walk, &entries[i]);
    for (unsigned number = 0; number < REGISTER_KEYS; number++)
        if (walk_has_register(cluster, walk, number))
            end_history_op(cluster, number, page->history_ops[number]);
}

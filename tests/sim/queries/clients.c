/* SPDX-License-Identifier: Apache-2.0
 *
 * The clients that query. They draw from a random stream of their own. */
#include "node/listing/gets.h"
#include "node/listing/page.h"
#include "tests/sim/world/cluster.h"

#include <stdio.h>

enum {
    TIMEOUT_MS = 1000,
    FAILURES_MAX = 3,
    PAUSE_US_MAX = 10000, /* between two walks */
    SLOW_US_MAX = 60000,  /* the same with --bursts, while no fault is near */
    RETRY_US_MAX = 50000,
    WRITERS_PAUSE_US_MAX = 20000,
    LATE_PER_MILLION_MIN = 50000, /* of the messages between nodes */
    LAST_TRIES = 40,
    LAST_PAUSE_US = 500000,
};

const unsigned query_buckets[QUERY_BUCKETS] = {0, 5, 7, 10};

static struct queries *running; /* of the run that has queries, or NULL */

/* An answer does not tell how many rounds its page took, or whether owners disagreed. Each round
 * makes this call, which the linker sends here (--wrap). */
bool real_settle_begin(struct listing *listing, struct page *page,
                       struct bytes slice) __asm__("__real_settle_begin");
bool watched_settle_begin(struct listing *listing, struct page *page,
                          struct bytes slice) __asm__("__wrap_settle_begin");

bool watched_settle_begin(struct listing *listing, struct page *page, struct bytes slice)
{
    const bool disputed = real_settle_begin(listing, page, slice);

    for (unsigned i = 0; running && page_is_query(page) && i < QUERIERS; i++) {
        struct walk *walk = &running->at[i].walk;

        if (running->at[i].line.serial == page->request.id) {
            walk->pages[walk->page_count].several_rounds |= page->slices > 0;
            walk->pages[walk->page_count].disputed |= disputed;
        }
    }
    return disputed;
}

/* Nor does it tell which gets the page has made. */
struct call *real_gets_call(struct listing *listing, const struct rpc_request *get,
                            unsigned partition, uint64_t deadline_ms,
                            struct call_for call_for) __asm__("__real_gets_call");
struct call *watched_gets_call(struct listing *listing, const struct rpc_request *get,
                               unsigned partition, uint64_t deadline_ms,
                               struct call_for call_for) __asm__("__wrap_gets_call");

struct call *watched_gets_call(struct listing *listing, const struct rpc_request *get,
                               unsigned partition, uint64_t deadline_ms, struct call_for call_for)
{
    const int key = ledger_key_find(get->bucket, get->key);

    if (running && key >= 0 && get->method == RPC_GET && levels_is_wide(get->options.consistency))
        running->wide_gets[key]++;
    return real_gets_call(listing, get, partition, deadline_ms, call_for);
}

static uint64_t draw(struct sim_cluster *cluster, uint64_t limit)
{
    return prng_below(&cluster->queries.prng, limit);
}

/* --- walks --- */

/* The nodes of a region that is being removed refuse all requests, so their clients move. */
static bool stays_at_its_node(const struct sim_cluster *cluster, const struct walk *walk)
{
    return walk->node >= 0 &&
           !(cluster->regions.leaving >> cluster->driver.machines[walk->node].site & 1);
}

static void ask_page(struct sim_cluster *cluster, struct querier *querier)
{
    struct walk *walk = &querier->walk;
    const unsigned node = stays_at_its_node(cluster, walk)
                              ? (unsigned)walk->node
                              : driver_pick(&cluster->queries.prng, cluster->workload.targets);
    struct rpc_request request = {.method = RPC_SCAN,
                                  .bucket = ledger_bucket(query_buckets[walk->bucket]),
                                  .options = walk->options};
    CLEANUP(buffer_fini) struct buffer text = {0};

    inquiry_write(&walk->inquiry, &text);
    request.options.query = buffer_bytes(&text);
    request.options.cursor = buffer_bytes(&querier->cursor);
    request.options.set |= RPC_OPTION_QUERY | (querier->cursor.size > 0 ? RPC_OPTION_CURSOR : 0);
    walk_page_begin(cluster, walk, node);
    query_line_send(cluster, &querier->line, node, request);
}

struct walk walk_of(const struct sim_cluster *cluster, unsigned bucket, struct inquiry inquiry)
{
    struct walk walk = {.bucket = bucket, .inquiry = inquiry, .node = -1};

    rpc_options_default(&walk.options);
    walk.options.set = RPC_OPTION_REGISTERS | RPC_OPTION_REVERSE | RPC_OPTION_LIMIT |
                       RPC_OPTION_RETURN_BODY | RPC_OPTION_TIMEOUT_MS;
    walk.options.r = RPC_QUORUM_MAJORITY;
    walk.options.limit = WALK_ENTRIES_MAX / 2;
    walk.options.return_body = true;
    walk.options.timeout_ms = MAX(TIMEOUT_MS, cluster->workload.regions.timeout_ms_min);
    return walk;
}

void querier_begin(struct sim_cluster *cluster, struct querier *querier, const struct walk *walk)
{
    assert(!querier->walks);
    querier->walks = true;
    querier->walk = *walk;
    buffer_clear(&querier->cursor);
    ask_page(cluster, querier);
}

bool querier_await(struct sim_cluster *cluster, const struct querier *querier)
{
    while (querier->walks)
        if (!cluster_run(cluster, heap_next_us(&cluster->heap)))
            return false;
    return !cluster->checker.failed;
}

static void draw_quorum(struct sim_cluster *cluster, struct rpc_options *options)
{
    static const int32_t quorums[] = {RPC_QUORUM_ONE, RPC_QUORUM_MAJORITY, RPC_QUORUM_ALL, 2};

    levels_draw(&cluster->queries.levels, &cluster->checker,
                (struct level_limits){.count_max = cluster->checker.n_max}, options);
    if (options->consistency == CONSISTENCY_ANY) /* which is only for writes */
        options->consistency = CONSISTENCY_ONE;
    if (!(options->set & RPC_OPTION_CONSISTENCY) && draw(cluster, 2) == 0) {
        options->set |= RPC_OPTION_R;
        options->r = quorums[draw(cluster, ARRAY_SIZE(quorums))];
    }
}

static bool has_registers(const struct sim_cluster *cluster, const struct walk *walk)
{
    for (unsigned number = 0; number < REGISTER_KEYS; number++)
        if (walk_has_register(cluster, walk, number))
            return true;
    return false;
}

static void begin_any_walk(struct sim_cluster *cluster, struct querier *querier)
{
    /* The first bucket has the most keys. */
    const unsigned bucket = draw(cluster, 3) == 0 ? 0 : (unsigned)draw(cluster, QUERY_BUCKETS);
    struct walk walk = walk_of(cluster, querier->is_aimed ? querier->walk.bucket : bucket,
                               inquiry_draw(&cluster->queries.prng));

    walk.options.registers = !querier->is_aimed && draw(cluster, 2) == 0;
    walk.options.registers &= has_registers(cluster, &walk);
    walk.options.reverse = draw(cluster, 2) == 0;
    walk.breaks = draw(cluster, 3) == 0;
    if (draw(cluster, 2) == 0)
        walk.options.limit = 1 + (uint32_t)draw(cluster, 4);
    if (querier->is_aimed)
        walk.node = querier->walk.node;
    else if (draw(cluster, 2) == 0) /* at a local level, a change of regions proves little */
        walk.node = (int)driver_pick(&cluster->queries.prng, cluster->workload.targets);
    walk.options.return_body = draw(cluster, 8) != 0;
    if (!walk.options.registers)
        draw_quorum(cluster, &walk.options);
    querier->is_aimed = false;
    querier_begin(cluster, querier, &walk);
}

bool queries_want_lag(struct sim_cluster *cluster, unsigned owner, struct bytes frame)
{
    struct querier *querier = &cluster->queries.at[draw(cluster, QUERIERS)];
    struct message message;

    if (!cluster->queries.drawing || querier->walks || querier->is_aimed ||
        !(cluster->workload.targets >> owner & 1) || !message_decode(frame, &message))
        return false;
    for (unsigned bucket = 0; bucket < QUERY_BUCKETS; bucket++) {
        if (bytes_equal(message.bucket, ledger_bucket(query_buckets[bucket]))) {
            querier->is_aimed = true;
            querier->walk.bucket = bucket;
            querier->walk.node = (int)owner;
            query_line_plan(cluster, &querier->line, draw(cluster, PAUSE_US_MAX));
        }
    }
    return querier->is_aimed;
}

static void rest(struct sim_cluster *cluster, struct querier *querier)
{
    const bool slow = cluster->options.bursts && !faults_near(&cluster->faults, SLOW_US_MAX);

    query_line_plan(cluster, &querier->line, draw(cluster, slow ? SLOW_US_MAX : PAUSE_US_MAX));
}

static void end_walk(struct sim_cluster *cluster, struct querier *querier)
{
    querier->walks = false;
    if (querier->walk.page_count > 0)
        walk_judge(cluster, &querier->walk);
    if (cluster->queries.drawing)
        rest(cluster, querier);
}

/* --- answers --- */

static bool has_reason(const struct rpc_response *response, const char *wanted)
{
    CLEANUP(unpacked_fini) struct unpacked details = {0};
    struct bytes reason;

    return response->code.size > 0 && unpack_part(&details, response->result) &&
           unpack_bytes(unpack_find(&details.root, "reason"), &reason) &&
           bytes_equal(reason, bytes_of_string(wanted));
}

static bool is_unsortable(const struct rpc_response *response)
{
    static const char words[] = "an index cannot sort";

    return rpc_error_of(response->code) == RPC_BAD_REQUEST &&
           memmem(response->message.data, response->message.size, words, sizeof(words) - 1);
}

static bool may_fail(const struct sim_cluster *cluster, const struct walk *walk,
                     const struct rpc_response *response)
{
    const struct checker *checker = &cluster->checker;
    const struct op *page = &checker->ledger.ops[walk->pages[walk->page_count].op];
    const struct sim_index *index =
        &cluster->queries.indexes[walk->bucket * DOCUMENT_INDEXES + inquiry_index(&walk->inquiry)];
    const enum rpc_error error = rpc_error_of(response->code);
    struct rpc_options options = walk->options;

    if (has_reason(response, "bad_cursor"))
        return false;
    if (is_unsortable(response))
        return inquiry_sorts_long_strings(&walk->inquiry);
    if (!index->declared || index->in_doubt || index->declared_us >= page->begin_us)
        return true;
    /* A node that was restored or left behind may serve in an epoch without the declaration. */
    if (has_reason(response, "no_index"))
        return excused(EXCUSE_OLD_DATA, page->outsiders);
    /* A cluster or a region may have fewer copies than the query counts. */
    if (options.r > 1 && (checker->sites.count > 0 ||
                          (unsigned)options.r > checker->n_max - checker->copies_lacking))
        return true;
    if (error == RPC_BAD_REQUEST)
        return false;
    if (options.registers)
        options.r = RPC_QUORUM_GLOBAL;
    return response->code.size == 0 ||
           !workload_must_serve(&cluster->workload, &options, RPC_SCAN, error, page->begin_us);
}

static void take_failure(struct sim_cluster *cluster, struct querier *querier,
                         const struct rpc_response *response)
{
    struct walk *walk = &querier->walk;

    if (!may_fail(cluster, walk, response)) {
        walk_broken(cluster, walk, -1, "a page fails without a cause: %.*s",
                    (int)response->message.size, (const char *)response->message.data);
    }
    if (cluster->options.log) {
        printf("%11.6f a query fails: %.*s\n", (double)cluster->heap.now_us / 1e6,
               (int)response->message.size, (const char *)response->message.data);
    }
    walk_page_end(cluster, walk, NULL, 0);
    cluster->queries.counts.failures++;
    walk->unsortable = is_unsortable(response);
    if (++walk->failures == FAILURES_MAX || rpc_error_of(response->code) == RPC_BAD_REQUEST)
        end_walk(cluster, querier);
    else
        query_line_plan(cluster, &querier->line, draw(cluster, RETRY_US_MAX));
}

static void take_page(struct sim_cluster *cluster, struct querier *querier,
                      const msgpack_object *page)
{
    struct walk *walk = &querier->walk;
    const msgpack_object *entries = unpack_find(page, "entries"), *last = page;
    unsigned count = entries->via.array.size;
    struct bytes cursor;

    if (count > walk->options.limit)
        walk_broken(cluster, walk, -1, "a page has %u entries", count);
    if (walk->breaks && count > 0 && draw(cluster, 2) == 0) {
        count = 1 + (unsigned)draw(cluster, count);
        last = &entries->via.array.ptr[count - 1];
    }
    walk->warned |= unpack_find(page, "incomplete") != NULL;
    walk->complete = !unpack_bytes(unpack_find(last, "cursor"), &cursor);
    if (walk->complete ? last != page : bytes_equal(cursor, buffer_bytes(&querier->cursor)))
        walk_broken(cluster, walk, -1, "a cursor is missing, or has not moved");
    walk_page_end(cluster, walk, entries->via.array.ptr ? entries->via.array.ptr : entries, count);
    if (walk->complete || walk->page_count == WALK_PAGES_MAX ||
        walk->entry_count + walk->options.limit > WALK_ENTRIES_MAX) {
        end_walk(cluster, querier);
        return;
    }
    buffer_clear(&querier->cursor);
    buffer_append(&querier->cursor, cursor.data, cursor.size);
    query_line_plan(cluster, &querier->line, 0);
}

static void take_answer(struct sim_cluster *cluster, struct querier *querier,
                        const struct rpc_response *response)
{
    CLEANUP(unpacked_fini) struct unpacked page = {0};

    query_line_close(cluster, &querier->line);
    if (response->failed)
        take_failure(cluster, querier, response);
    else if (unpack_part(&page, response->result))
        take_page(cluster, querier, &page.root);
    else
        walk_broken(cluster, &querier->walk, -1, "a page is malformed");
}

void queries_network(struct sim_cluster *cluster, const struct network_event *event)
{
    struct queries *queries = &cluster->queries;
    struct rpc_response response;

    for (struct querier *at = queries->at; at < queries->at + QUERIERS; at++)
        if (query_line_take(&at->line, event, &response))
            take_answer(cluster, at, &response);
    if (query_line_take(&queries->operator_line, event, &response))
        queries_operator_answered(cluster, &response);
}

static void take_silence(struct sim_cluster *cluster, struct querier *querier)
{
    const struct walk *walk = &querier->walk;
    const struct op *page = &cluster->checker.ledger.ops[walk->pages[walk->page_count].op];
    const struct machine *machine = &cluster->driver.machines[page->node];

    if (machine->running && machine->started_us <= page->begin_us &&
        machine->disturbed_us <= page->begin_us)
        walk_broken(cluster, walk, -1, "node %u has not answered a page", page->node);
    take_answer(cluster, querier, &(struct rpc_response){.failed = true});
}

void queries_event(struct sim_cluster *cluster, const struct heap_event *event)
{
    struct queries *queries = &cluster->queries;

    if (event->number == queries->operator_line.serial)
        queries_operator_event(cluster);
    for (struct querier *at = queries->at; at < queries->at + QUERIERS; at++) {
        if (event->number != at->line.serial)
            continue;
        if (at->line.waits)
            take_silence(cluster, at);
        else if (at->walks)
            ask_page(cluster, at);
        else
            begin_any_walk(cluster, at);
    }
}

/* --- life --- */

void queries_init(struct sim_cluster *cluster)
{
    struct queries *queries = &cluster->queries;

    running = cluster->options.queries ? queries : NULL;
    history_use_documents(running);
    if (!running)
        return;
    queries->prng.state = prng_mix(cluster->options.seed ^ UINT64_C(0x7175657279));
    queries->levels = (struct level_draws){{prng_next(&queries->prng)}, .per_million = 600000};
    ledger_use_documents(&cluster->checker.ledger, prng_next(&queries->prng));
    if (cluster->options.scripted)
        return;
    cluster->workload.style.keys = LEDGER_KEYS;
    cluster->workload.style.pause_us_max =
        MIN(cluster->workload.style.pause_us_max, WRITERS_PAUSE_US_MAX);
    cluster->registers.style.beat_us = 4 * cluster->workload.style.pause_us_max;
    cluster->registers.style.keys = REGISTER_KEYS;
    cluster->registers.style.late_per_million =
        MAX(cluster->registers.style.late_per_million, LATE_PER_MILLION_MIN);
}

void queries_fini(struct queries *queries)
{
    for (struct querier *at = queries->at; at < queries->at + QUERIERS; at++) {
        buffer_fini(&at->line.input);
        buffer_fini(&at->cursor);
    }
    buffer_fini(&queries->operator_line.input);
    running = NULL;
}

void queries_start(struct sim_cluster *cluster)
{
    struct queries *queries = &cluster->queries;

    if (!cluster->options.queries)
        return;
    queries->drawing = true;
    for (unsigned i = 0; i < QUERIERS; i++)
        rest(cluster, &queries->at[i]);
    query_line_plan(cluster, &queries->operator_line, 0);
}

void queries_stop(struct sim_cluster *cluster)
{
    struct queries *queries = &cluster->queries;

    queries->drawing = false;
    for (struct querier *at = queries->at; at < queries->at + QUERIERS; at++) {
        if (at->line.waits)
            walk_page_end(cluster, &at->walk, NULL, 0);
        query_line_close(cluster, &at->line);
        at->is_aimed = false;
        if (at->walks)
            end_walk(cluster, at);
    }
    query_line_close(cluster, &queries->operator_line);
    queries->tries = 0;
}

/* All owners must answer, and agree. An index that did not fit into memory is built after a pause.
 */
static bool walk_finally(struct sim_cluster *cluster, unsigned index, bool registers)
{
    struct walk walk =
        walk_of(cluster, index / DOCUMENT_INDEXES, inquiry_for_index(index % DOCUMENT_INDEXES));
    struct querier *querier = &cluster->queries.at[0];

    walk.options.registers = registers;
    walk.options.set |= RPC_OPTION_CONSISTENCY;
    walk.options.consistency = CONSISTENCY_ALL;
    walk.options.r = cluster->checker.sites.count > 0 ? RPC_QUORUM_EACH : RPC_QUORUM_ALL;
    for (unsigned i = 0; i < LAST_TRIES; i++) {
        walk.node = (int)driver_pick(&cluster->queries.prng, cluster->driver.members);
        querier_begin(cluster, querier, &walk);
        if (!querier_await(cluster, querier))
            return false;
        if (querier->walk.unsortable) { /* The others can still be compared. */
            walk.inquiry = inquiry_for_numbers(walk.inquiry);
            continue;
        }
        /* The copies of a register may differ in their promises alone. */
        if (querier->walk.complete && (registers || !querier->walk.pages[0].disputed))
            return true;
        if (!cluster_run(cluster, cluster->heap.now_us + LAST_PAUSE_US))
            return false;
    }
    walk_broken(cluster, &querier->walk, -1, "in a quiet cluster, %s",
                querier->walk.complete ? "the owners disagree" : "it fails");
    return false;
}

bool queries_end(struct sim_cluster *cluster)
{
    if (!cluster->options.queries)
        return true;
    for (unsigned index = 0; index < QUERY_INDEXES; index++) {
        queries_begin_change(cluster, index, false);
        if (!queries_await_change(cluster) || !walk_finally(cluster, index, false) ||
            !walk_finally(cluster, index, true))
            return false;
    }
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const struct machine *machine = &cluster->driver.machines[i];

        for (unsigned loop = 0; driver_is_member(&cluster->driver, i) && loop < machine->loops;
             loop++)
            queries_compare_indexes(cluster, &machine->parts[MACHINE_LOOP + loop]);
    }
    return register_checker_histories(cluster);
}

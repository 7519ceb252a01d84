/* SPDX-License-Identifier: Apache-2.0
 *
 * A client that lists and scans the registers, in runs with --register-listings. Each page goes to
 * a node of its own choice, and a page that fails is repeated with the same cursor.
 *
 * A listing enters the history of each register that it covers as a get of HISTORY_LISTER, which
 * begins with the first page. So it must show a state that the register has had since then, and
 * leave out only a register that was absent at some moment. Only an *export*, which is a list with
 * the option `deleted`, may mark an entry or a page instead. */
#include "node/listing/page.h"
#include "proto/msgpack/tree.h"
#include "tests/sim/world/cluster.h"

enum { PAUSE_US_MAX = 150000, GRACE_US = 1020000, TIMEOUT_MS = 2000, FAILURES_MAX = 3 };

static struct sim_cluster *running; /* the one whose listing is under way, or NULL */

static unsigned key_named(struct bytes bucket, struct bytes name)
{
    unsigned key = 0;

    while (key < REGISTER_KEYS && !(bytes_equal(bucket, ledger_bucket(register_names[key])) &&
                                    bytes_equal(name, ledger_key_bytes(register_names[key]))))
        key++;
    return key;
}

/* A page leaves out an unsettled register that has no value, so only the node knows of it. The
 * linker sends the pages' calls here (--wrap). */
bool real_is_due(const struct page *page,
                 const struct slice_record *record) __asm__("__real_settle_is_due");
bool watched_is_due(const struct page *page,
                    const struct slice_record *record) __asm__("__wrap_settle_is_due");

bool watched_is_due(const struct page *page, const struct slice_record *record)
{
    if (running && running->registers.lister.request.options.deleted && record->unsettled)
        running->registers.lister.unsettled |= 1U << key_named(record->bucket, record->key);
    return real_is_due(page, record);
}

static void plan(struct sim_cluster *cluster, uint64_t after_us)
{
    heap_push_at(&cluster->heap, cluster->heap.now_us + 1 + after_us,
                 CLUSTER_REGISTERS_KIND + REGISTERS_LISTER, REGISTERS_ENDPOINT,
                 ++cluster->registers.lister.turn);
}

void register_listings_begin_after_pause(struct sim_cluster *cluster)
{
    struct register_lister *lister = &cluster->registers.lister;

    if (cluster->options.register_listings && cluster->registers.drawing && !lister->busy)
        plan(cluster, prng_below(&lister->prng, PAUSE_US_MAX));
}

static void hang_up(struct sim_cluster *cluster)
{
    struct register_lister *lister = &cluster->registers.lister;

    if (lister->stream != 0)
        network_close(&cluster->network, lister->stream, REGISTERS_ENDPOINT);
    lister->stream = 0;
    lister->turn++;
}

/* Notes the registers of which an owner has lost data, and has not got it back yet. */
static void note_losses(struct sim_cluster *cluster)
{
    for (unsigned key = 0; key < REGISTER_KEYS; key++)
        if (cluster->register_checker.keys[key].losers)
            cluster->registers.lister.lost |= 1U << key;
}

static void ask_page(struct sim_cluster *cluster)
{
    struct register_lister *lister = &cluster->registers.lister;
    CLEANUP(buffer_fini) struct buffer message = {0};

    hang_up(cluster);
    note_losses(cluster);
    if (!cluster->options.scripted)
        lister->node = driver_pick(&lister->prng, cluster->workload.targets);
    lister->stream = driver_connect(
        &cluster->driver, REGISTERS_ENDPOINT, lister->node,
        (unsigned)prng_below(&lister->prng, cluster->driver.machines[lister->node].loops));
    rpc_request_encode(&lister->request, &message);
    network_write(&cluster->network, lister->stream, REGISTERS_ENDPOINT, buffer_bytes(&message));
    lister->sent_us = cluster->heap.now_us;
    plan(cluster, lister->request.options.timeout_ms * UINT64_C(1000) + GRACE_US);
}

struct rpc_request register_listings_request(const struct sim_cluster *cluster,
                                             enum rpc_method method, unsigned key)
{
    struct rpc_request request = {.method = method, .bucket = ledger_bucket(register_names[key])};
    struct rpc_options *options = &request.options;

    options->set = RPC_OPTION_REGISTERS | RPC_OPTION_RETURN_BODY | RPC_OPTION_CURSOR |
                   RPC_OPTION_LIMIT | RPC_OPTION_TIMEOUT_MS;
    options->registers = options->return_body = true;
    options->limit = RPC_PAGE_KEYS_MAX;
    options->timeout_ms = MAX(TIMEOUT_MS, cluster->workload.regions.timeout_ms_min);
    return request;
}

void register_listings_issue(struct sim_cluster *cluster, const struct rpc_request *request,
                             unsigned node)
{
    struct register_lister *lister = &cluster->registers.lister;
    const struct history_op get = {
        .caller = HISTORY_LISTER, .method = RPC_REGISTER_GET, .min = INT64_MIN, .max = INT64_MAX};

    assert(!lister->busy);
    running = cluster;
    lister->busy = true;
    lister->request = *request;
    lister->node = node;
    lister->failures = lister->awaited = lister->unsettled = lister->lost = 0;
    lister->former = bytes_of(NULL, 0);
    lister->warned = lister->marked = false;
    register_settling_begin();
    for (unsigned key = 0; key < cluster->registers.style.keys; key++) {
        if (!request_names_key(request, register_names[key]))
            continue;
        lister->awaited |= 1U << key;
        lister->ops[key] = register_checker_begin(cluster, key, &get);
    }
    ask_page(cluster);
}

void register_listings_begin(struct sim_cluster *cluster)
{
    struct register_lister *lister = &cluster->registers.lister;
    struct prng *prng = &lister->prng;
    struct rpc_request request;
    unsigned key;

    if (!cluster->options.register_listings || !cluster->registers.drawing || lister->busy)
        return;
    key = (unsigned)prng_below(prng, cluster->registers.style.keys);
    request =
        register_listings_request(cluster, prng_chance(prng, 600000) ? RPC_SCAN : RPC_LIST, key);
    if (prng_chance(prng, 300000))
        request.options.limit = 1;
    if (request.method == RPC_SCAN) {
        request.options.set |= RPC_OPTION_REVERSE;
        request.options.reverse = prng_chance(prng, 500000);
    } else if (prng_chance(prng, 300000)) {
        request.bucket = bytes_of(NULL, 0);
    }
    if (request.method == RPC_LIST && prng_chance(prng, 300000)) {
        request.options.set |= RPC_OPTION_DELETED;
        request.options.deleted = true;
    }
    if (prng_chance(prng, 200000) && request.bucket.size > 0) {
        request.options.set |= RPC_OPTION_PREFIX;
        request.options.prefix = ledger_key_bytes(register_names[key]);
    }
    if (prng_chance(prng, 200000) && cluster->checker.sites.count == 0) {
        request.options.set |= RPC_OPTION_R;
        request.options.r = RPC_QUORUM_ALL;
    }
    register_listings_issue(cluster, &request, 0);
}

/* Ends the get of one register. `answer` NULL: the listing has told nothing about it. */
static void end_get(struct sim_cluster *cluster, unsigned key, const struct register_answer *answer)
{
    struct register_lister *lister = &cluster->registers.lister;
    struct history_op *op = &cluster->register_checker.keys[key].history.ops[lister->ops[key]];

    lister->awaited &= ~(1U << key);
    if (answer) {
        lister->checked++;
        register_checker_answered(cluster, key, lister->ops[key], answer);
    } else {
        op->outcome = HISTORY_REFUSED;
        op->end_us = cluster->heap.now_us;
    }
}

static void end_unsettled(struct sim_cluster *cluster, unsigned key,
                          const struct register_answer *shown)
{
    register_settling_check(key, shown, cluster->registers.lister.warned);
    end_get(cluster, key, NULL);
}

static void end_listing(struct sim_cluster *cluster, bool complete)
{
    struct register_lister *lister = &cluster->registers.lister;

    note_losses(cluster);
    for (unsigned key = 0; key < REGISTER_KEYS; key++) {
        if (!(lister->awaited >> key & 1))
            continue;
        if (complete && lister->unsettled >> key & 1)
            end_unsettled(cluster, key, NULL);
        else if (!complete ||
                 excused(EXCUSE_REGISTER_UNLISTED, lister->warned && lister->lost >> key & 1))
            end_get(cluster, key, NULL);
        else
            end_get(cluster, key, &(struct register_answer){.outcome = HISTORY_DONE});
    }
    hang_up(cluster);
    running = NULL;
    lister->busy = false;
    lister->complete = complete;
    register_listings_begin_after_pause(cluster);
}

static void fail_page(struct sim_cluster *cluster)
{
    if (++cluster->registers.lister.failures < FAILURES_MAX)
        ask_page(cluster);
    else
        end_listing(cluster, false);
}

/* Returns false if the entry is malformed, repeated, out of order or not asked for. */
static bool take_entry(struct sim_cluster *cluster, const msgpack_object *entry)
{
    struct register_lister *lister = &cluster->registers.lister;
    const msgpack_object *state = unpack_find(entry, "values")->via.array.ptr;
    struct register_answer answer = {.outcome = HISTORY_DONE};
    struct bytes bucket, name, value;
    const bool lives = unpack_bytes(unpack_find(state, "value"), &value);
    unsigned key;

    if (!unpack_bytes(unpack_find(entry, "bucket"), &bucket) ||
        !unpack_bytes(unpack_find(entry, "key"), &name))
        return false;
    if (!lives) /* end_listing judges it like one that is left out */
        return lister->request.options.deleted;
    if (!unpack_uint(unpack_find(state, "version"), UINT64_MAX, &answer.version) ||
        !history_value_decode(value, &answer.value))
        return false;
    key = key_named(bucket, name);
    if (!(lister->awaited >> key & 1) ||
        (lister->request.method == RPC_SCAN && lister->former.size > 0 &&
         (bytes_compare(name, lister->former) < 0) != lister->request.options.reverse))
        return false;
    lister->former = ledger_key_bytes(register_names[key]);
    lister->marked |= unpack_find(state, "unsettled") != NULL;
    if (unpack_find(state, "unsettled"))
        end_unsettled(cluster, key, &answer);
    else
        end_get(cluster, key, &answer);
    return true;
}

static void take_page(struct sim_cluster *cluster, struct bytes result)
{
    struct register_lister *lister = &cluster->registers.lister;
    CLEANUP(unpacked_fini) struct unpacked page = {0};
    const msgpack_object *entries =
        unpack_part(&page, result) ? unpack_find(&page.root, "entries") : NULL;
    bool fits = entries && entries->via.array.size <= lister->request.options.limit;
    struct bytes cursor;

    lister->warned |= fits && unpack_find(&page.root, "incomplete");
    for (unsigned i = 0; fits && i < entries->via.array.size; i++)
        fits = take_entry(cluster, &entries->via.array.ptr[i]);
    if (!lister->request.options.deleted && (lister->warned || lister->marked))
        checker_broken(&cluster->checker, 4, -1, "node %u marks a page of a listing", lister->node);
    if (!fits) {
        checker_broken(&cluster->checker, 4, -1,
                       "node %u lists a register twice, out of order or outside the range",
                       lister->node);
    }
    if (!fits || !unpack_bytes(unpack_find(&page.root, "cursor"), &cursor)) {
        end_listing(cluster, fits);
        return;
    }
    assert(cursor.size <= sizeof(lister->cursor));
    memcpy(lister->cursor, cursor.data, cursor.size);
    lister->request.options.cursor = bytes_of(lister->cursor, cursor.size);
    ask_page(cluster);
}

void register_listings_network(struct sim_cluster *cluster, const struct network_event *event)
{
    struct rpc_response response;

    if (event->kind == NETWORK_BYTES && rpc_response_decode(event->bytes, &response) == 0 &&
        !response.failed)
        take_page(cluster, response.result);
    else
        fail_page(cluster);
}

void register_listings_event(struct sim_cluster *cluster, const struct heap_event *event)
{
    const struct register_lister *lister = &cluster->registers.lister;
    const struct machine *machine = &cluster->driver.machines[lister->node];

    if (event->number != lister->turn)
        return;
    if (!lister->busy) {
        register_listings_begin(cluster);
        return;
    }
    if (machine->running && machine->started_us <= lister->sent_us &&
        machine->disturbed_us <= lister->sent_us)
        checker_broken(&cluster->checker, 4, -1, "node %u has not answered a page", lister->node);
    fail_page(cluster);
}

void register_listings_init(struct sim_cluster *cluster)
{
    running = NULL;
    register_settling_init(cluster);
    cluster->registers.lister.prng.state = cluster->options.seed * 31 + 7;
}

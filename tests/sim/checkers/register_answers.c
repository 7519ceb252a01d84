/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the history of each register, and checks what can be judged when an answer arrives. */
#include "proto/model/transaction_state.h"
#include "tests/sim/world/cluster.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

enum { ROUNDING_MS = 2 };

unsigned register_names[REGISTER_KEYS];

void register_names_choose(bool share_a_bucket)
{
    static const unsigned apart[REGISTER_KEYS] = {0, 7, 11}, together[REGISTER_KEYS] = {0, 1, 7};

    memcpy(register_names, share_a_bucket ? together : apart, sizeof(register_names));
}

/* Whether register_checker_begin has counted it. */
static bool is_counted(const struct history_op *op)
{
    return history_is_request(op) || op->caller == HISTORY_LISTER;
}

static void report(struct sim_cluster *cluster, unsigned key, uint64_t at_us, const char *text)
{
    if (cluster->checker.failed)
        return;
    checker_broken(&cluster->checker, REGISTERS_PROMISE, -1, "register %s: %s",
                   ledger_key_name(register_names[key]), text);
    history_print(&cluster->register_checker.keys[key].history, at_us);
}

void register_broken(struct sim_cluster *cluster, unsigned key, const char *format, ...)
{
    char text[512];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    report(cluster, key, cluster->heap.now_us, text);
}

static uint64_t name_of(const struct request_id *id)
{
    return (bytes_load64(id->bytes) ^ bytes_load64(id->bytes + 8)) | UINT64_C(1) << 16;
}

unsigned register_checker_begin(struct sim_cluster *cluster, unsigned key,
                                const struct history_op *op)
{
    struct register_checker *checker = &cluster->register_checker;
    struct history *history = &checker->keys[key].history;
    const unsigned index = history_add(history, op);
    const int64_t ahead_ms =
        (int64_t)(request_id_unix_ms(&op->id) - driver_wall_ms(&cluster->driver));

    history->ops[index].begin_us = cluster->heap.now_us;
    history->ops[index].end_us = HISTORY_NEVER;
    checker->requests++;
    if (!op->has_id)
        return index;
    checker->ids_ahead_ms = MAX(checker->ids_ahead_ms, ahead_ms);
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the map holds a number */
    map_set(&checker->keys[key].writes, name_of(&op->id), (void *)(uintptr_t)(index + 1));
    return index;
}

/* --- receipts ------------------------------------------------------------------------------- */

/* A receipt and an answer, or two receipts, tell what one request has written; 0: nothing. */
static void note_effect(struct sim_cluster *cluster, unsigned key, struct history_op *op,
                        uint64_t version, int64_t sum)
{
    const bool wrote = op->outcome == HISTORY_DONE || op->outcome == HISTORY_UNKNOWN;
    const bool is_known = op->outcome != HISTORY_UNKNOWN || op->version > 0;

    if (is_known && version != (wrote ? op->version : 0)) {
        register_broken(cluster, key,
                        "the write of caller %u at %.6f has two outcomes: versions %" PRIu64
                        " and %" PRIu64,
                        op->caller, (double)op->begin_us / 1e6, wrote ? op->version : 0, version);
    } else if (!is_known && version > 0) {
        op->version = version;
        op->value.number = op->method == RPC_REGISTER_ADD ? sum : op->value.number;
    }
}

static void note_receipt(struct sim_cluster *cluster, unsigned key, struct history_op *op,
                         bool wrote, uint64_t version, int64_t sum)
{
    if (op->transaction > 0)
        transaction_has_receipt(cluster, op->transaction, wrote, version);
    else
        note_effect(cluster, key, op, wrote ? version : 0, sum);
}

/* A get waits for a pending change, and for an intent beneath which the value has expired. */
static bool blocks_gets(const struct register_view *view)
{
    struct intent intent;

    return intent_decode(view->intent, &intent) &&
           (register_action_writes(intent.action) || (intent.version > 0 && !view->has_value));
}

void register_checker_chosen(struct sim_cluster *cluster, unsigned key,
                             const struct register_view *view)
{
    struct register_key *held = &cluster->register_checker.keys[key];
    struct history_op get = {.caller = HISTORY_OBSERVER,
                             .method = RPC_REGISTER_GET,
                             .min = INT64_MIN,
                             .max = INT64_MAX,
                             .begin_us = cluster->heap.now_us,
                             .end_us = cluster->heap.now_us,
                             .outcome = HISTORY_DONE,
                             .version = view->has_value ? view->version : 0};
    CLEANUP(buffer_fini) struct buffer receipts = {0};

    if (!register_view_receipts(view, &receipts))
        register_broken(cluster, key, "a majority has malformed receipts");
    if (view->has_value && !history_value_decode(view->value, &get.value))
        register_broken(cluster, key, "a majority has a value that nobody wrote");
    if (!blocks_gets(view))
        (void)history_add(&held->history, &get);
    cluster->register_checker.states++;
    for (struct reader reader = {.rest = buffer_bytes(&receipts)}; reader.rest.size > 0;) {
        const struct request_id *id = (const void *)reader_bytes(&reader, sizeof(*id)).data;
        const uint64_t version = reader_u64(&reader), sum = reader_u64(&reader);
        const bool wrote = reader_u8(&reader) == REGISTER_DONE;
        const uintptr_t number = id ? (uintptr_t)map_get(&held->writes, name_of(id)) : 0;

        if (number > 0 && request_id_compare(&held->history.ops[number - 1].id, id) == 0)
            note_receipt(cluster, key, &held->history.ops[number - 1], wrote, version,
                         (int64_t)sum);
    }
}

void register_checker_applied(struct sim_cluster *cluster, const struct request_id *id,
                              bool changed)
{
    for (unsigned key = 0; key < REGISTER_KEYS; key++) {
        struct register_key *held = &cluster->register_checker.keys[key];
        const uintptr_t number = (uintptr_t)map_get(&held->writes, name_of(id));

        if (number == 0 || request_id_compare(&held->history.ops[number - 1].id, id) != 0)
            continue;
        if (changed)
            held->history.ops[number - 1].applied_us = cluster->heap.now_us;
        held->tried_old_id |= request_id_unix_ms(id) <= held->purged_ms;
    }
}

/* Whether the register may have forgotten the receipts of ids as old as this one. */
static bool may_be_forgotten(const struct sim_cluster *cluster, const struct history *history,
                             const struct history_op *op)
{
    const struct register_checker *checker = &cluster->register_checker;
    const struct driver_config *config = &cluster->driver.config;
    const uint64_t id_ms =
        op->has_id ? request_id_unix_ms(&op->id)
                   : cluster->checker.epoch_ms + op->begin_us / 1000 + (uint64_t)checker->behind_ms;
    const uint64_t ahead_ms = (uint64_t)MAX(checker->ahead_ms, checker->ids_ahead_ms) + ROUNDING_MS;
    unsigned callers = REGISTER_CLIENTS;

    if (id_ms + config->purge_delay_ms <= driver_wall_ms(&cluster->driver) + ahead_ms)
        return true;
    for (unsigned i = 0; i < history->count; i++) {
        const struct history_op *other = &history->ops[i];

        if (other->method == RPC_REGISTER_GET ||
            (other->end_us != HISTORY_NEVER &&
             cluster->checker.epoch_ms + other->end_us / 1000 + ahead_ms < id_ms))
            continue;
        callers += !other->has_id ||
                   bytes_load64(other->id.bytes + 8) !=
                       bytes_load64(cluster->registers.clients[other->caller].last_id.bytes + 8);
    }
    return callers >
           (config->register_receipts_max ? config->register_receipts_max : REGISTER_RECEIPTS_MAX);
}

/* --- answers -------------------------------------------------------------------------------- */

/* Whether cuts may have kept the client's latest attempt from most regions. While members change, a
 * cut also keeps epochs from the nodes. */
static bool is_cut_off(const struct sim_cluster *cluster, const struct register_client *client)
{
    const unsigned here = cluster->driver.machines[client->node].site;
    unsigned reached = 0;

    if (client->sent_us >= cluster->workload.regions.cut_until_us)
        return false;
    for (unsigned site = 0; site < cluster->regions.founded; site++)
        reached += !regions_were_cut(cluster, here, site, client->sent_us);
    return cluster->regions.has_commands || 2 * reached <= cluster->regions.founded;
}

/* Clients leave a region before it is removed, but a transaction may have begun there seconds ago.
 */
static bool outlasts_its_region(const struct sim_cluster *cluster, const struct history_op *op,
                                const struct register_answer *answer)
{
    return op->transaction > 0 && answer->error == RPC_NOT_READY && cluster->regions.has_commands &&
           !(cluster->workload.targets >> cluster->registers.clients[op->caller].node & 1);
}

void register_checker_failed(struct sim_cluster *cluster, unsigned key, unsigned index,
                             const struct register_answer *answer)
{
    const struct history *history = &cluster->register_checker.keys[key].history;
    const struct history_op *op = &history->ops[index];

    if (answer->after_ms > 0 && !may_be_forgotten(cluster, history, op))
        register_broken(cluster, key, "the id of caller %u is too old within the limits",
                        op->caller);
    if (answer->error == RPC_STALE && op->attempts > 1)
        register_broken(cluster, key, "a retry of caller %u is told `stale`", op->caller);
    if (answer->after_ms == 0 && cluster->workload.faultless &&
        !is_cut_off(cluster, &cluster->registers.clients[op->caller]) &&
        !excused(EXCUSE_TRANSACTION_REGION_LEAVES, outlasts_its_region(cluster, op, answer)))
        register_broken(cluster, key, "a request of caller %u fails without a fault: %.*s",
                        op->caller, (int)answer->message.size, (const char *)answer->message.data);
}

void register_checker_answered(struct sim_cluster *cluster, unsigned key, unsigned index,
                               const struct register_answer *answer)
{
    struct register_key *held = &cluster->register_checker.keys[key];
    struct history_op *op = &held->history.ops[index];
    const bool wrote = answer->outcome == HISTORY_DONE && op->method != RPC_REGISTER_GET;

    op->error = answer->error;
    if (answer->outcome == HISTORY_UNKNOWN || answer->outcome == HISTORY_REFUSED)
        register_checker_failed(cluster, key, index, answer);
    if (answer->outcome == HISTORY_UNKNOWN)
        return;
    if (!held->excused_us)
        note_effect(cluster, key, op, wrote ? answer->version : 0, answer->value.number);
    op->outcome = answer->outcome;
    op->version = answer->version;
    op->value = answer->value;
    op->end_us = cluster->heap.now_us;
    if (op->version > 0)
        register_checker_shown(cluster, key,
                               2 * op->version + (wrote && op->method == RPC_REGISTER_DELETE));
}

void register_checker_resume(struct sim_cluster *cluster, unsigned key, struct history_op put)
{
    struct register_checker *checker = &cluster->register_checker;
    struct register_key *held = &checker->keys[key];

    for (unsigned i = 0; i < held->history.count; i++) {
        const struct history_op *op = &held->history.ops[i];

        checker->excused_before += op->begin_us >= held->excused_us && is_counted(op);
    }
    held->history.count = 0;
    map_fini(&held->writes);
    held->writes = (struct map){0};
    put.after_version = put.version - 1;
    (void)history_add(&held->history, &put);
    held->shown_rank = 2 * put.version;
    held->was_set_back = held->tried_old_id = false;
    held->purged_version = held->excused_us = held->losers = 0;
}

struct history_limits register_checker_limits(const struct sim_cluster *cluster, unsigned key)
{
    const struct register_checker *checker = &cluster->register_checker;
    const uint32_t epoch_versions = cluster->driver.config.register_epoch_versions;

    return (struct history_limits){
        .until_us = checker->keys[key].excused_us ? checker->keys[key].excused_us : HISTORY_NEVER,
        .clocks_us = (uint64_t)(checker->ahead_ms - checker->behind_ms) * 1000,
        .epoch_versions = epoch_versions ? epoch_versions : REGISTER_EPOCH_VERSIONS};
}

bool register_checker_histories(struct sim_cluster *cluster)
{
    struct register_checker *checker = &cluster->register_checker;

    checker->unknown = 0;
    checker->excused = checker->excused_before;
    for (unsigned key = 0; key < REGISTER_KEYS; key++) {
        const struct history *history = &checker->keys[key].history;
        const struct history_limits limits = register_checker_limits(cluster, key);
        const struct history_op *op;
        const char *wrong;
        char text[256];

        for (unsigned i = 0; i < history->count; i++) {
            op = &history->ops[i];
            checker->unknown += op->outcome == HISTORY_UNKNOWN && op->method != RPC_REGISTER_GET;
            checker->excused += op->begin_us >= limits.until_us && is_counted(op);
        }
        wrong = history_check(history, &limits, &op);
        if (!wrong)
            continue;
        (void)snprintf(text, sizeof(text), "%s: caller %u at %.6f", wrong, op->caller,
                       (double)op->begin_us / 1e6);
        report(cluster, key, op->begin_us, text);
    }
    return !cluster->checker.failed;
}

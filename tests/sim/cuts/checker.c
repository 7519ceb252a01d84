/* SPDX-License-Identifier: Apache-2.0
 *
 * A power loss can leave a state of a register from the time at which any node first stores it,
 * until a quorum has synced a higher stamp. So a backup is right if, at one moment during its
 * `begin`, each register had such a state, and ending the transactions among those states gives
 * what the backup has. This file does not use the nodes' or the tool's code for that. */
#include "proto/base/memory.h"
#include "proto/model/transaction_state.h"
#include "tests/sim/world/cluster.h"

#include <inttypes.h>
#include <stdio.h>

struct known_state {
    struct register_record stamp; /* without the state */
    uint64_t first_us, last_us;   /* `last_us` is HISTORY_NEVER until it is replaced */
    struct register_view view;
    uint8_t *bytes;
};

static struct known_state *states_of(const struct sim_cuts *cuts, unsigned key, size_t *ret_count)
{
    *ret_count = cuts->states[key].size / sizeof(struct known_state);
    return (struct known_state *)(void *)cuts->states[key].data;
}

static struct register_record stamp_of(const struct register_record *record)
{
    return (struct register_record){.ballot = record->ballot, .step = record->step};
}

static int compare_stamps(const struct register_record *a, const struct register_record *b)
{
    const int order = ballot_compare(a->ballot, b->ballot);

    return order != 0 ? order : (a->step > b->step) - (a->step < b->step);
}

/* --- the states --- */

void cut_checker_stored(struct sim_cluster *cluster, unsigned key,
                        const struct register_record *record)
{
    struct sim_cuts *cuts = &cluster->cuts;
    struct known_state state = {
        .stamp = stamp_of(record), .first_us = cluster->heap.now_us, .last_us = HISTORY_NEVER};
    size_t count;
    const struct known_state *states = states_of(cuts, key, &count);
    uint8_t *at;

    if (!cluster->options.cuts || compare_stamps(record, &cuts->chosen[key]) < 0)
        return;
    for (size_t i = 0; i < count; i++) {
        if (compare_stamps(&states[i].stamp, record) == 0)
            return;
    }
    if (record->step > 0 && register_state_has_transaction(record->state))
        sim_cuts_notice_commit(cluster);
    at = state.bytes = mem_alloc(record->state.size + 1);
    if (record->step == 0 || register_view_of(bytes_copy_to(&at, record->state), &state.view))
        buffer_append(&cuts->states[key], &state, sizeof(state));
    else
        mem_free(state.bytes);
}

/* It also forgets the states that no backup may have any more. */
void cut_checker_chosen(struct sim_cluster *cluster, unsigned key,
                        const struct register_record *record)
{
    struct sim_cuts *cuts = &cluster->cuts;
    uint64_t needed_us = cluster->heap.now_us;
    size_t count, kept = 0;
    struct known_state *states = states_of(cuts, key, &count);

    if (compare_stamps(record, &cuts->chosen[key]) <= 0)
        return;
    cuts->chosen[key] = stamp_of(record);
    for (unsigned i = 0; i < CUT_CLIENTS; i++) {
        if (cuts->clients[i].stage != TAKES_NONE)
            needed_us = MIN(needed_us, cuts->clients[i].backup.begun_us);
    }
    for (size_t i = 0; i < count; i++) {
        if (compare_stamps(&states[i].stamp, record) < 0)
            states[i].last_us = MIN(states[i].last_us, cluster->heap.now_us);
        if (states[i].last_us >= needed_us)
            states[kept++] = states[i];
        else
            mem_free(states[i].bytes);
    }
    cuts->states[key].size = kept * sizeof(*states);
}

void cut_checker_fini(struct sim_cuts *cuts)
{
    for (unsigned key = 0; key < REGISTER_KEYS; key++) {
        size_t count;
        const struct known_state *states = states_of(cuts, key, &count);

        for (size_t i = 0; i < count; i++)
            mem_free(states[i].bytes);
        buffer_fini(&cuts->states[key]);
    }
}

/* --- one moment --- */

struct search {
    const struct sim_cluster *cluster;
    const struct sim_backup *backup;
    const struct register_view *views[REGISTER_KEYS];
};

static struct bytes name_of(const struct search *search, unsigned key)
{
    return search->cluster->register_checker.keys[key].at.key;
}

static bool has_decided(const struct register_view *home, const struct intent *intent,
                        struct bytes guest)
{
    struct decision decision;
    struct bytes name;
    uint64_t version;

    for (struct reader all = {.rest = home->decisions}; decision_next(&all, &decision);) {
        for (struct reader guests = {.rest = decision.guests};
             guest_next(&guests, &name, &version);) {
            if (request_id_compare(&decision.attempt, &intent->attempt) == 0 &&
                bytes_equal(name, guest) && version == intent->version)
                return true;
        }
    }
    return false;
}

static struct register_view recovered(const struct search *search, unsigned key)
{
    const struct register_view *stored = search->views[key];
    struct register_view pending;
    struct intent intent;

    if (!register_view_pending(stored, &pending) || !intent_decode(stored->intent, &intent))
        return *stored;
    for (unsigned home = 0; home < REGISTER_KEYS; home++) {
        if (bytes_equal(name_of(search, home), intent.home) &&
            has_decided(search->views[home], &intent, name_of(search, key)))
            return pending;
    }
    return *stored;
}

/* A value may have expired before it was read, and a purge takes the version away. */
static bool is_saved_as(const struct register_view *view, const struct saved_register *saved)
{
    struct history_value value;

    if (!saved->has_value) {
        return (!view->has_value || view->expires_ms != 0) &&
               (saved->version == view->version || saved->version == 0);
    }
    return view->has_value && view->version == saved->version &&
           history_value_decode(view->value, &value) && history_value_equal(value, saved->value);
}

static bool explains_backup(const struct search *search)
{
    for (unsigned key = 0; key < REGISTER_KEYS; key++) {
        const struct register_view view = recovered(search, key);

        if (search->backup->keys >> key & 1 && !is_saved_as(&view, &search->backup->saved[key]))
            return false;
    }
    return true;
}

/* Tries all states of the registers from `key` on that have a moment in common. */
/* NOLINTNEXTLINE(misc-no-recursion): it goes no deeper than there are registers */
static bool find_states(struct search *search, unsigned key, uint64_t first_us, uint64_t last_us)
{
    const struct known_state *states;
    size_t count;

    if (first_us > last_us || key == REGISTER_KEYS)
        return first_us <= last_us && explains_backup(search);
    states = states_of(&search->cluster->cuts, key, &count);
    for (const struct known_state *state = states; state < states + count; state++) {
        search->views[key] = &state->view;
        if (find_states(search, key + 1, MAX(first_us, state->first_us),
                        MIN(last_us, state->last_us)))
            return true;
    }
    return false;
}

static bool lacks_acknowledged_write(const struct history *history, const struct sim_backup *backup,
                                     unsigned key)
{
    const struct saved_register *saved = &backup->saved[key];

    for (const struct history_op *op = history->ops; op < history->ops + history->count; op++) {
        if (op->outcome == HISTORY_DONE && op->end_us < backup->begun_us && saved->version != 0 &&
            saved->version < op->version)
            return true;
    }
    return false;
}

static void report(struct sim_cluster *cluster, const struct sim_backup *backup, const char *what)
{
    if (cluster->checker.failed)
        return;
    checker_broken(&cluster->checker, REGISTERS_PROMISE, -1, "the cut between %.6f and %.6f %s",
                   (double)backup->begun_us / 1e6, (double)backup->made_us / 1e6, what);
    for (unsigned key = 0; key < REGISTER_KEYS; key++) {
        if (!(backup->keys >> key & 1))
            continue;
        printf("it has %s with version %" PRIu64 "%s:\n", ledger_key_name(register_names[key]),
               backup->saved[key].version, backup->saved[key].has_value ? "" : " and no value");
        history_print(&cluster->register_checker.keys[key].history, backup->made_us);
    }
}

void cut_checker_judge(struct sim_cluster *cluster, const struct sim_backup *backup)
{
    const struct register_key *keys = cluster->register_checker.keys;
    struct search search = {.cluster = cluster, .backup = backup};

    for (unsigned key = 0; key < REGISTER_KEYS; key++) {
        if (keys[key].excused_us)
            return;
    }
    cluster->cuts.judged++;
    for (unsigned key = 0; key < REGISTER_KEYS; key++) {
        if (backup->keys >> key & 1 && lacks_acknowledged_write(&keys[key].history, backup, key))
            report(cluster, backup, "lacks a write that had been acknowledged");
    }
    if (!find_states(&search, 0, backup->begun_us, backup->made_us))
        report(cluster, backup, "has registers that never existed together");
}

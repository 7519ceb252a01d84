/* SPDX-License-Identifier: Apache-2.0
 *
 * Watches the steps of transactions, and makes them late or repeats them. A step that a scenario
 * holds waits at its proposer, as if it had not arrived yet. An *echo* is a late copy of a step
 * that was answered, which forwarding makes only when an owner is slow.
 *
 * The linker sends the nodes' calls here (--wrap). */
#include "node/requests/registers/private.h"
#include "node/requests/transactions/private.h"
#include "tests/sim/world/cluster.h"

#include <stdio.h>

static_assert((int)SIM_STEP_KINDS == (int)STEP_KINDS, "each kind of step can be held");

static struct sim_cluster *running; /* NULL: the run has no transactions */
static unsigned applying;           /* the key whose cohort a proposer is applying */

void transactions_watch_steps(struct sim_cluster *cluster)
{
    running = cluster;
}

struct sim_step *transactions_step_named(struct sim_cluster *cluster, const char *text)
{
    static const char *const names[STEP_KINDS] = {"ask ",  "unlock ",  "forget ", "decide ",
                                                  "peek ", "confirm ", "lock "};

    for (unsigned kind = 0; kind < STEP_KINDS; kind++) {
        if (strncmp(text, names[kind], strlen(names[kind])) == 0)
            return &cluster->transactions.steps[text[strlen(names[kind])] - 'x'][kind];
    }
    return NULL;
}

static unsigned key_of(struct bytes name)
{
    unsigned key = 0;

    while (!bytes_equal(name, running->register_checker.keys[key].at.key))
        key++;
    assert(key < REGISTER_KEYS);
    return key;
}

static unsigned key_named(struct bytes bucket, struct bytes key)
{
    uint8_t room[REGISTER_NAME_SIZE_MAX];

    return key_of(register_name(bucket, key, room));
}

/* --- attempts ------------------------------------------------------------------------------- */

struct known_attempt {
    unsigned transaction; /* 0: the attempt is not known */
    unsigned coordinator;
};

static uint64_t slot_of(const struct step *step)
{
    return map_key(digest64(bytes_of(step->attempt.bytes, REQUEST_ID_SIZE)));
}

static struct known_attempt attempt_of(const struct step *step)
{
    const uintptr_t both = (uintptr_t)map_get(&running->transactions.attempts, slot_of(step));

    return (struct known_attempt){(unsigned)(both / DRIVER_NODES), both % DRIVER_NODES};
}

static void note_attempt(const struct requests *requests, unsigned number, const struct step *step)
{
    uintptr_t both = (uintptr_t)number * DRIVER_NODES;

    for (unsigned i = 0; i < running->driver.nodes; i++)
        if (running->driver.machines[i].id == requests->env->config.node_id)
            both = (uintptr_t)number * DRIVER_NODES + i;
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the map holds a number */
    map_set(&running->transactions.attempts, slot_of(step), (void *)both);
}

/* A node that unlocks with a version takes the attempt for committed. */
static void note_unlock(unsigned key, const struct step *step)
{
    const unsigned number = attempt_of(step).transaction;
    const struct sim_transaction *txn = transaction_numbered(running, number);

    for (unsigned i = 0; i < txn->count; i++)
        if (txn->items[i].key == key)
            transaction_committed(running, number, i, step->version);
}

void real_send(struct requests *requests, struct transaction *txn, struct transaction_item *item,
               const struct step *step) __asm__("__real_transaction_send");
void watched_send(struct requests *requests, struct transaction *txn, struct transaction_item *item,
                  const struct step *step) __asm__("__wrap_transaction_send");

void watched_send(struct requests *requests, struct transaction *txn, struct transaction_item *item,
                  const struct step *step)
{
    if (txn->client)
        note_attempt(requests, txn->request.id, step);
    if (step->kind == STEP_UNLOCK && step->version != 0)
        note_unlock(key_named(item->asked.bucket, item->asked.key), step);
    real_send(requests, txn, item, step);
}

/* --- applying ------------------------------------------------------------------------------- */

static void print_step(const struct step *step, const struct register_outcome *outcome)
{
    if (!running->options.log || outcome->verdict == REGISTER_BLOCKED)
        return;
    printf("%11.6f transaction %u, attempt %04x: step %d at %s gives verdict %d, version %llu\n",
           (double)running->heap.now_us / 1e6, attempt_of(step).transaction,
           (uint16_t)slot_of(step), (int)step->kind, ledger_key_name(register_names[applying]),
           (int)outcome->verdict, (unsigned long long)outcome->version);
}

struct register_outcome
real_step_apply(struct register_state *state, const struct step *step,
                const struct register_rules *rules) __asm__("__real_step_apply");
struct register_outcome
watched_step_apply(struct register_state *state, const struct step *step,
                   const struct register_rules *rules) __asm__("__wrap_step_apply");

static struct register_outcome apply(struct register_state *state, const struct step *step,
                                     const struct register_rules *rules)
{
    const struct register_outcome outcome = real_step_apply(state, step, rules);

    print_step(step, &outcome);
    if (step->kind == STEP_DECIDE && outcome.committed && outcome.changed)
        transaction_proposed(running, attempt_of(step).transaction, outcome.version,
                             rules->epoch < step->epoch + 2);
    return outcome;
}

struct register_outcome watched_step_apply(struct register_state *state, const struct step *step,
                                           const struct register_rules *rules)
{
    if (running->transactions.steps[applying][step->kind].held >> attempt_of(step).coordinator & 1)
        return (struct register_outcome){.verdict = REGISTER_BLOCKED};
    return apply(state, step, rules);
}

static void echo(struct register_state *state, const struct register_rules *rules,
                 const struct sim_step *kept)
{
    const uint32_t per_million =
        registers_are_stormy(running) ? running->transactions.echo_per_million : 0;
    struct step step;

    if (step_decode(buffer_bytes(&kept->last), &step) &&
        (kept->echoes || prng_chance(&running->registers.prng, per_million)))
        (void)apply(state, &step, rules);
}

void real_steps_apply(struct requests *requests, struct proposer *proposer,
                      const struct register_rules *rules, enum step_kind first,
                      enum step_kind last) __asm__("__real_steps_apply");
void echoing_steps_apply(struct requests *requests, struct proposer *proposer,
                         const struct register_rules *rules, enum step_kind first,
                         enum step_kind last) __asm__("__wrap_steps_apply");

void echoing_steps_apply(struct requests *requests, struct proposer *proposer,
                         const struct register_rules *rules, enum step_kind first,
                         enum step_kind last)
{
    applying = key_of(proposer->op.key.key);
    real_steps_apply(requests, proposer, rules, first, last);
    for (unsigned kind = first; kind <= last && first != STEP_PEEK; kind++)
        echo(&requests->proposers.state, rules, &running->transactions.steps[applying][kind]);
}

enum request_next real_steps_answer(struct requests *requests, struct request *request,
                                    struct bytes shown) __asm__("__real_steps_answer");
enum request_next watched_steps_answer(struct requests *requests, struct request *request,
                                       struct bytes shown) __asm__("__wrap_steps_answer");

enum request_next watched_steps_answer(struct requests *requests, struct request *request,
                                       struct bytes shown)
{
    struct sim_step *kept = running->transactions.steps[key_named(request->bucket, request->key)];
    struct buffer *last = &kept[request->proposing.step_kind].last;

    for (unsigned kind = 0; kind < STEP_KINDS; kind++)
        kept[kind].echoes = false;
    buffer_clear(last);
    buffer_append(last, request->value.data, request->value.size);
    return real_steps_answer(requests, request, shown);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/support/history.h"

#include <stdio.h>

enum { STEPS_MIN = 8, STEPS_MAX = 80 };

/* Some nodes are asked, `at` among them; the client gets a context for the merged answer. */
static int read_some(struct history *history, unsigned at)
{
    CLEANUP(object_fini) struct object object = {0};
    uint64_t events = 0;
    unsigned asked = history_below(history, 1U << history->node_count) | 1U << at;

    for (unsigned i = 0; i < history->node_count; i++) {
        if (!(asked & 1U << i))
            continue;
        history_join(history, &object, &history->nodes[i].record.object);
        events |= history->nodes[i].record.events;
    }
    return history_give_token(history, &object, events);
}

static int any_token(struct history *history)
{
    return (int)history_below(history, history->token_count + 1) - 1;
}

/* A put returns a context only if the client knows all live values or is sent them. */
static void answer_put(struct history *history, unsigned at, int number)
{
    const struct history_record *record = &history->nodes[at].record;
    uint64_t known = 0;
    int token;

    if (number == NO_EVENT)
        return;
    if (history_below(history, 3) == 0) { /* the answer is lost: the client will repeat this */
        history->retryable |= history_bit((unsigned)number);
        return;
    }
    if (record->object.version_count == 1 || history_below(history, 2) == 0) {
        (void)history_give_token(history, &record->object, record->events);
        return;
    }
    token = history->events[number].token;
    known = history_bit((unsigned)number);
    known |= token == NO_TOKEN ? 0 : history->tokens[token].events;
    if (history->mutant == MUTANT_PUT_ANSWERS_WHOLE_CLOCK)
        (void)history_give_token(history, &record->object, known);
}

/* The operations: `at` is where it happens, `to` another node. */

static void op_read(struct history *history, unsigned at, unsigned)
{
    (void)read_some(history, at);
}

static void op_put(struct history *history, unsigned at, unsigned)
{
    answer_put(history, at, history_put(history, at, any_token(history), NO_EVENT));
}

static void op_overwrite(struct history *history, unsigned at, unsigned)
{
    answer_put(history, at, history_put(history, at, read_some(history, at), NO_EVENT));
}

static void op_delete(struct history *history, unsigned at, unsigned)
{
    history_delete(history, at, any_token(history));
}

static void op_delete_read(struct history *history, unsigned at, unsigned)
{
    history_delete(history, at, read_some(history, at));
}

static void op_replicate(struct history *history, unsigned at, unsigned to)
{
    history_replicate(history, at, to);
}

static void op_send(struct history *history, unsigned at, unsigned)
{
    struct history_sent *flight = &history->flights[history->flight_count];

    if (history->flight_count == FLIGHTS_MAX)
        return;
    buffer_clear(&flight->bytes);
    object_encode(&history->nodes[at].record.object, &flight->bytes);
    flight->events = history->nodes[at].record.events;
    history->flight_count++;
}

/* Late, in any order, perhaps twice. */
static void op_arrive(struct history *history, unsigned at, unsigned)
{
    unsigned index = history->flight_count ? history_below(history, history->flight_count) : 0;
    struct history_sent flight = history->flights[index];

    if (history->flight_count == 0)
        return;
    history_receive(history, at, buffer_bytes(&flight.bytes), flight.events);
    if (history_below(history, 3) == 0)
        return;
    history->flights[index] = history->flights[--history->flight_count];
    history->flights[history->flight_count] = flight;
}

/* A fallback delivers its record copy and erases it; the right to mint ends with the record. */
static void op_hand_off(struct history *history, unsigned at, unsigned to)
{
    struct actor mint = history->nodes[at].record.mint;

    history_replicate(history, at, to);
    history_record_fini(&history->nodes[at].record);
    if (history->mutant == MUTANT_RIGHT_SURVIVES_HANDOFF)
        history->nodes[at].record.mint = mint;
}

static void op_retry(struct history *history, unsigned at, unsigned to)
{
    unsigned first = history_below(history, MAX(history->event_count, 1U));
    struct request_id id;

    while (first < history->event_count && !(history->retryable & history_bit(first)))
        first++;
    if (first >= history->event_count)
        return;
    id = (struct request_id){{(uint8_t)first}};
    /* Whoever can be reached is asked whether it was done. */
    if (object_has_request(&history->nodes[at].record.object, &id, NULL) ||
        object_has_request(&history->nodes[to].record.object, &id, NULL))
        return;
    answer_put(history, at, history_put(history, at, history->events[first].token, (int)first));
}

static void op_restart(struct history *history, unsigned at, unsigned)
{
    struct history_node *node = &history->nodes[at];

    if (history->mutant == MUTANT_ACTOR_SURVIVES_RESTART)
        return;
    node->run = prng_next(&history->prng);
    node->e = 0;
    node->doubtful = false;
}

/* The put was never sent or answered, but its bytes may have reached the disk. */
static void op_fail_write(struct history *history, unsigned at, unsigned)
{
    struct history_node *node = &history->nodes[at];
    struct history_record before = {0};
    struct actor mint;

    history_record_copy(&before, &node->record);
    (void)history_put(history, at, any_token(history), NO_EVENT);
    mint = node->record.mint;
    if (history_below(history, 2) == 0)
        history_record_copy(&node->synced, &node->record);
    history_record_copy(&node->record, &before);
    history_record_fini(&before);
    node->record.mint.e = 0;
    if (history->mutant == MUTANT_RIGHT_SURVIVES_FAILED_WRITE)
        node->record.mint = mint;
}

static void op_expire(struct history *history, unsigned at, unsigned)
{
    struct history_record *record = &history->nodes[at].record;
    uint64_t dropped = history_values(&record->object);

    history->wall_ms += history_below(history, 40);
    if (history->event_count == EVENTS_MAX)
        return;
    if (!object_expire(&record->object, history->wall_ms))
        return;
    dropped &= ~history_values(&record->object);
    if (history->mutant == MUTANT_DEAD_IDS_IGNORED)
        record->object.dead_count = 0;
    record->events |= history_bit(history->event_count);
    (void)history_add(history, dropped, 0);
    history_check(history, record);
}

static void op_lose(struct history *history, unsigned at, unsigned)
{
    history_record_fini(&history->nodes[at].record);
}

static void op_sync(struct history *history, unsigned at, unsigned)
{
    history_record_copy(&history->nodes[at].synced, &history->nodes[at].record);
}

static void op_back_up(struct history *history, unsigned at, unsigned)
{
    history_record_copy(&history->nodes[at].backup, &history->nodes[at].record);
}

static void op_lose_power(struct history *history, unsigned at, unsigned to)
{
    history_record_copy(&history->nodes[at].record, &history->nodes[at].synced);
    op_restart(history, at, to);
}

static void op_restore(struct history *history, unsigned at, unsigned to)
{
    history_record_copy(&history->nodes[at].record, &history->nodes[at].backup);
    op_restart(history, at, to);
}

/* The store falls back beneath a running process, which mints again only when others told it. */
static void op_rewind(struct history *history, unsigned at, unsigned)
{
    history_record_copy(&history->nodes[at].record, &history->nodes[at].backup);
    history->nodes[at].doubtful = true;
}

static bool all_equal(const struct history *history)
{
    for (unsigned i = 1; i < history->node_count; i++) {
        if (!history_objects_equal(&history->nodes[0].record.object,
                                   &history->nodes[i].record.object))
            return false;
    }
    return true;
}

/* One pass is enough: the last node has heard from all before it tells all. */
static void converge(struct history *history)
{
    for (unsigned i = 0; i < history->node_count * history->node_count; i++) {
        if (i / history->node_count != i % history->node_count)
            history_replicate(history, i / history->node_count, i % history->node_count);
    }
}

/* What settle, fence and ask establish: every copy is this one, and nothing is under way. */
static void op_settle(struct history *history, unsigned at, unsigned to)
{
    if (history->flight_count > 0)
        return;
    if (at < to)
        converge(history);
    if (!all_equal(history))
        return;
    buffer_clear(&history->settled);
    object_encode(&history->nodes[0].record.object, &history->settled);
    history->strips_left = (1U << history->node_count) - 1;
    history->retryable = 0;
}

static void op_strip(struct history *history, unsigned at, unsigned)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    struct history_record *record = &history->nodes[at].record;

    object_encode(&record->object, &bytes);
    if (!(history->strips_left & 1U << at) ||
        !bytes_equal(buffer_bytes(&bytes), buffer_bytes(&history->settled)))
        return;
    history->strips_left &= ~(1U << at);
    object_strip(&record->object);
    if (record->mint.e > 0 && version_vector_counter(&record->object.clock, record->mint) == 0 &&
        history->mutant != MUTANT_RIGHT_SURVIVES_STRIP)
        record->mint.e = 0;
}

static const struct op {
    const char *name;
    void (*run)(struct history *history, unsigned at, unsigned to);
    unsigned weight;
    enum { ALWAYS, WITH_FAULTS, WITH_SETTLING } when;
} ops[] = {
    {"read", op_read, 3, ALWAYS},
    {"put", op_put, 6, ALWAYS},
    {"overwrite", op_overwrite, 3, ALWAYS},
    {"delete", op_delete, 2, ALWAYS},
    {"delete what is read", op_delete_read, 2, ALWAYS},
    {"replicate", op_replicate, 6, ALWAYS},
    {"send", op_send, 3, ALWAYS},
    {"arrive", op_arrive, 3, ALWAYS},
    {"hand off", op_hand_off, 3, ALWAYS},
    {"retry", op_retry, 5, ALWAYS},
    {"restart", op_restart, 1, ALWAYS},
    {"fail write", op_fail_write, 1, ALWAYS},
    {"expire", op_expire, 1, ALWAYS},
    {"lose", op_lose, 1, WITH_FAULTS},
    {"sync", op_sync, 2, WITH_FAULTS},
    {"back up", op_back_up, 3, WITH_FAULTS},
    {"lose power", op_lose_power, 2, WITH_FAULTS},
    {"restore", op_restore, 1, WITH_FAULTS},
    {"rewind", op_rewind, 3, WITH_FAULTS},
    {"settle", op_settle, 3, WITH_SETTLING},
    {"strip", op_strip, 8, WITH_SETTLING},
};

static void step(struct history *history, bool settling)
{
    const struct op *op = NULL;
    unsigned at = history_below(history, history->node_count);
    unsigned to = (at + 1 + history_below(history, history->node_count - 1)) % history->node_count;
    unsigned total = 0;

    for (unsigned i = 0; i < ARRAY_SIZE(ops); i++) {
        if (ops[i].when == (settling ? WITH_FAULTS : WITH_SETTLING))
            continue;
        if (i > 0 && !(history->enabled & 1U << i))
            continue;
        total += ops[i].weight;
        if (history_below(history, total) < ops[i].weight) /* each in proportion to its weight */
            op = &ops[i];
    }
    if (history->traced)
        (void)fprintf(stderr, "  %s %u %u\n", op->name, at, to);
    op->run(history, at, to);
}

static void joined(const struct history *history, struct object *object, const struct object *a,
                   const struct object *b)
{
    history_join(history, object, a);
    history_join(history, object, b);
}

static void check_join_laws(struct history *history)
{
    CLEANUP(object_fini) struct object ab = {0};
    CLEANUP(object_fini) struct object ba = {0};
    CLEANUP(object_fini) struct object bc = {0};
    CLEANUP(object_fini) struct object ab_c = {0};
    CLEANUP(object_fini) struct object a_bc = {0};
    CLEANUP(object_fini) struct object aa = {0};
    const struct object *a =
        &history->nodes[history_below(history, history->node_count)].record.object;
    const struct object *b =
        &history->nodes[history_below(history, history->node_count)].record.object;
    const struct object *c =
        &history->nodes[history_below(history, history->node_count)].backup.object;
    enum object_order order = object_compare(a, b);
    bool covers = order == OBJECT_EQUAL || order == OBJECT_NEWER;

    joined(history, &ab, a, b);
    joined(history, &ba, b, a);
    joined(history, &bc, b, c);
    joined(history, &ab_c, &ab, c);
    joined(history, &a_bc, a, &bc);
    joined(history, &aa, a, a);
    if (!history_objects_equal(&ab, &ba) || !history_objects_equal(&ab_c, &a_bc) ||
        !history_objects_equal(&aa, a) || history_objects_equal(&ab, a) != covers)
        history_violate(history, JOIN_BREAKS_ITS_LAWS);
}

static void check_convergence(struct history *history)
{
    while (history->flight_count > 0)
        op_arrive(history, 0, 0);
    converge(history);
    if (!all_equal(history))
        history_violate(history, DIVERGED);
}

static void history_fini(struct history *history)
{
    for (unsigned i = 0; i < history->node_count; i++) {
        history_record_fini(&history->nodes[i].record);
        history_record_fini(&history->nodes[i].synced);
        history_record_fini(&history->nodes[i].backup);
    }
    for (unsigned i = 0; i < TOKENS_MAX; i++)
        buffer_fini(&history->tokens[i].bytes);
    for (unsigned i = 0; i < FLIGHTS_MAX; i++)
        buffer_fini(&history->flights[i].bytes);
    buffer_fini(&history->settled);
}

unsigned history_run(uint64_t seed, enum history_mutant mutant, bool traced)
{
    struct history history = {.prng = {.state = seed}, .mutant = mutant, .traced = traced};
    unsigned steps = STEPS_MIN + history_below(&history, STEPS_MAX - STEPS_MIN);

    cluster_keys_derive(&history.keys, bytes_of_string("history"), NULL);
    history.node_count = 2 + history_below(&history, NODES_MAX - 1);
    /* Each history does without some operations: the others then go further. */
    history.enabled = (uint32_t)prng_next(&history.prng);
    history.enabled |= (uint32_t)prng_next(&history.prng); /* of each, three in four */
    for (unsigned i = 0; i < history.node_count; i++)
        history.nodes[i].run = prng_next(&history.prng);
    for (unsigned i = 0; i < steps; i++)
        step(&history, seed % 2 == 1);
    check_join_laws(&history);
    check_convergence(&history);
    history_fini(&history);
    return history.violations;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/checkers/checker.h"

#include "proto/base/memory.h"
#include "proto/model/register.h"
#include "proto/model/register_delta.h"
#include "proto/wire/message.h"
#include "proto/wire/rpc.h"
#include "tests/sim/checkers/parts.h"

#include <stdarg.h>
#include <stdio.h>

void checker_init(struct checker *checker, struct bytes cluster_name, const uint8_t *cluster_key,
                  const uint64_t *now_us)
{
    *checker = (struct checker){.now_us = now_us};
    cluster_keys_derive(&checker->keys, cluster_name, cluster_key);
    ledger_init(&checker->ledger);
}

enum { EVERY_KEY = (1 << LEDGER_KEYS) - 1 };

static void forget_disk(struct checker *checker, unsigned machine, unsigned keys)
{
    for (unsigned key = 0; key < LEDGER_KEYS; key++)
        if (keys >> key & 1)
            version_vector_fini(&checker->on_disk[key][machine]);
}

void checker_fini(struct checker *checker)
{
    ledger_fini(&checker->ledger);
    object_fini(&checker->decoded);
    for (unsigned i = 0; i < LEDGER_KEYS * LEDGER_NODES; i++)
        version_vector_fini(&checker->held[i / LEDGER_NODES][i % LEDGER_NODES]);
    for (unsigned i = 0; i < LEDGER_NODES; i++) {
        forget_disk(checker, i, EVERY_KEY);
        for (unsigned loop = 0; loop < LEDGER_LOOPS; loop++)
            mem_free(checker->unsynced[i][loop].values);
    }
}

void checker_broken(struct checker *checker, unsigned promise, int key, const char *format, ...)
{
    va_list arguments;

    if (checker->failed)
        return; /* the first one is what matters */
    checker->failed = true;
    checker->promise = promise;
    printf("BROKEN PROMISE %u at %.6f s: ", promise, (double)*checker->now_us / 1e6);
    va_start(arguments, format);
    (void)vprintf(format, arguments);
    va_end(arguments);
    printf("\n");
    if (key >= LEDGER_KEYS)
        printf("  the key is number %d of the registers and the typed keys\n", key - LEDGER_KEYS);
    else if (key >= 0)
        ledger_print(&checker->ledger, (unsigned)key);
    (void)fflush(stdout);
}

/* --- disks --------------------------------------------------------------------------------- */

void checker_written(struct checker *checker, unsigned machine, unsigned loop, uint64_t change,
                     struct bytes bytes)
{
    struct checker_unsynced *list = &checker->unsynced[machine][loop];
    uint16_t bit = (uint16_t)(1U << machine);
    unsigned number;
    size_t at = 0;

    while ((number = ledger_value_next(&checker->ledger, bytes, &at)) != 0) {
        struct value *value = &checker->ledger.values[number];

        if (ledger_value_is_cut(&checker->ledger, number, bytes, at))
            continue;
        value->written |= bit;
        if (value->unsynced & bit) {
            value->write[machine] = MIN(value->write[machine], change);
            continue;
        }
        value->write[machine] = change;
        value->unsynced |= bit;
        if (list->count == list->capacity) {
            list->capacity = MAX(64U, list->capacity * 2);
            list->values = mem_resize(list->values, list->capacity, sizeof(*list->values));
        }
        list->values[list->count++] = number;
    }
}

void checker_synced(struct checker *checker, unsigned machine, unsigned loop, uint64_t change)
{
    struct checker_unsynced *list = &checker->unsynced[machine][loop];
    uint16_t bit = (uint16_t)(1U << machine);
    unsigned kept = 0;

    for (unsigned i = 0; i < list->count; i++) {
        struct value *value = &checker->ledger.values[list->values[i]];

        if (value->write[machine] > change) {
            list->values[kept++] = list->values[i];
            continue;
        }
        value->unsynced &= (uint16_t)~bit;
        value->synced |= bit;
    }
    list->count = kept;
}

void checker_doubted(struct checker *checker, unsigned machine, unsigned loop)
{
    const struct checker_unsynced *list = &checker->unsynced[machine][loop];

    for (unsigned i = 0; i < list->count; i++)
        checker->ledger.values[list->values[i]].write[machine] = UINT64_MAX;
    forget_disk(checker, machine, EVERY_KEY);
}

struct loss {
    unsigned machine;
    unsigned keys;            /* by bit */
    bool wiped;               /* synced copies are lost, too */
    uint64_t silent_since_us; /* the node may not notice the loss of later writes; 0: it does */
    enum excuse silence;      /* counted for each such write, unless it is EXCUSE_NONE */
};

/* A delete leaves no bytes that could be recognized, nor does a put at a node that has its
 * successor already: such copies are judged by time. */
static void lose_writes(struct checker *checker, const struct loss *loss)
{
    const uint16_t bit = (uint16_t)(1U << loss->machine);
    const uint64_t silent_since_us = loss->silent_since_us;

    for (unsigned i = 0; i < checker->ledger.op_count; i++) {
        struct op *op = &checker->ledger.ops[i];
        const struct value *value = &checker->ledger.values[op->value];
        const bool recent =
            silent_since_us > 0 && (op->end_us == 0 || op->end_us >= silent_since_us);
        const bool unseen =
            op->kind == OP_DELETE || (op->kind == OP_PUT && !(value->written & bit) &&
                                      ledger_may_be_gone(&checker->ledger, op->value));

        if (op->syncs && !loss->wiped)
            continue; /* A power loss takes none of the copies that it counts. */
        /* Only the key's owners keep the result of a get. */
        if (!(loss->keys >> op->key & 1) ||
            (op->kind == OP_GET && !(checker_ever_owners(checker, op->key) & bit)))
            continue;
        if (loss->wiped)
            op->wiped |= (uint16_t)(bit & checker_ever_owners(checker, op->key));
        if (op->kind == OP_GET) /* Its result may not have been synced, or not have spread yet. */
            op->lost_silently |= recent || (loss->wiped && op->state == OP_OPEN);
        if (unseen && (loss->wiped || recent))
            op->lost |= bit;
        if (silent_since_us == 0 || !((op->lost | value->lost) & bit) || op->lost_silently)
            continue;
        op->lost_silently = true;
        if (loss->silence != EXCUSE_NONE && op->kind != OP_GET)
            excuse_count(loss->silence);
    }
}

/* What was not synced is gone. */
static void lose_values(struct checker *checker, struct checker_unsynced *list, uint16_t bit)
{
    for (unsigned i = 0; i < list->count; i++) {
        struct value *value = &checker->ledger.values[list->values[i]];

        value->lost |= bit;
        value->unsynced &= (uint16_t)~bit;
    }
    list->count = 0;
}

static void lose_copies(struct checker *checker, const struct loss *loss)
{
    uint16_t bit = (uint16_t)(1U << loss->machine);

    for (unsigned i = 1; loss->wiped && i < checker->ledger.value_count; i++) {
        struct value *value = &checker->ledger.values[i];

        if (!(loss->keys >> checker->ledger.ops[value->op].key & 1))
            continue;
        value->lost |= value->written & bit;
        value->lost_synced |= value->synced & bit;
    }
    checker->any_lost = true;
    forget_disk(checker, loss->machine, loss->keys);
    lose_writes(checker, loss);
    ledger_renew_due(&checker->ledger, checker->n_max);
}

void checker_lost(struct checker *checker, unsigned machine, bool wiped, uint64_t silent_since_us)
{
    for (unsigned loop = 0; loop < LEDGER_LOOPS; loop++)
        lose_values(checker, &checker->unsynced[machine][loop], (uint16_t)(1U << machine));
    lose_copies(checker,
                &(struct loss){.machine = machine,
                               .keys = EVERY_KEY,
                               .wiped = wiped,
                               .silent_since_us = silent_since_us,
                               .silence = wiped ? EXCUSE_RESTORED_COPY : EXCUSE_POWER_LOSS});
}

void checker_damaged(struct checker *checker, unsigned machine, unsigned keys, bool silent)
{
    lose_copies(
        checker,
        &(struct loss){.machine = machine, .keys = keys, .wiped = true, .silent_since_us = silent});
}

void checker_survived(struct checker *checker, unsigned machine, const struct object *object)
{
    for (unsigned i = 0; i < object->version_count; i++) {
        const unsigned value = ledger_value_find(&checker->ledger, object->versions[i].value);

        if (value)
            checker->ledger.values[value].synced |= (uint16_t)(1U << machine);
    }
}

void checker_given_up(struct checker *checker, unsigned machine)
{
    lose_copies(checker, &(struct loss){.machine = machine, .keys = EVERY_KEY, .wiped = true});
}

/* --- states on their way ------------------------------------------------------------------- */

bool checker_live(const struct checker *checker, const struct object *object, unsigned value)
{
    for (unsigned i = 0; i < object->version_count; i++) {
        if (ledger_value_find(&checker->ledger, object->versions[i].value) == value)
            return true;
    }
    return false;
}

bool checker_dot_lives(const struct object *object, struct dot dot)
{
    for (unsigned i = 0; i < object->version_count; i++) {
        if (dot_compare(object->versions[i].dot, dot) == 0)
            return true;
    }
    return false;
}

/* Each dot that the clock covers and that is not live here was to be replaced by somebody. */
static void check_gone(struct checker *checker, unsigned key, const struct object *object,
                       const char *where)
{
    const struct version_vector *claimed = &checker->ledger.key[key].claimed;

    for (unsigned i = 0; i < object->clock.count; i++) {
        struct dot dot = object->clock.at[i];
        uint64_t replaced = version_vector_counter(claimed, dot.actor); /* and all before it */

        if (actor_is_mark(dot.actor))
            continue;
        for (uint64_t counter = dot.counter; counter > replaced; counter--) {
            unsigned value;

            dot.counter = counter;
            value = ledger_dot_find(&checker->ledger, key, dot);
            if (value == 0 || checker_dot_lives(object, dot) ||
                ledger_may_be_replaced(&checker->ledger, value) ||
                checker_expired(checker, value) || checker_live(checker, object, value))
                continue;
            checker_broken(checker, 3, (int)key,
                           "%s: value %u is covered and not there, though nobody replaced it",
                           where, value);
            return;
        }
    }
}

/* A dot that nobody has seen before: a coordinator carries out the put now. */
static void check_mint(struct checker *checker, unsigned key, unsigned value,
                       const struct version *version)
{
    const struct op *put = &checker->ledger.ops[checker->ledger.values[value].op];
    const struct mint mint = {.dot = version->dot,
                              .id = version->request_id,
                              .at_us = *checker->now_us,
                              .expires_ms = version->expires_ms};

    ledger_add_mint(&checker->ledger, key, value, &mint);
    if (mint.at_us > put->timeout_us) {
        checker_broken(checker, 10, (int)key,
                       "value %u is stored %.6f s after its client's timeout", value,
                       (double)(mint.at_us - put->timeout_us) / 1e6);
    }
}

void checker_object(struct checker *checker, unsigned key, const struct object *object,
                    const char *where)
{
    checker->objects_checked++;
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];
        unsigned value = ledger_value_find(&checker->ledger, version->value);
        unsigned named = ledger_dot_find(&checker->ledger, key, version->dot);

        if (value == 0 && version->flags & VERSION_DELETED) {
            /* A last-write-wins delete, or such a put that was emptied. */
            if (named != 0 && !checker_expired(checker, named))
                checker_broken(checker, 3, (int)key, "%s: value %u is emptied before it expired",
                               where, named);
            continue;
        }
        if (value == 0) {
            checker_broken(checker, 4, (int)key, "%s: a value that nobody put", where);
            return;
        }
        if (named == 0)
            check_mint(checker, key, value, version);
        else if (named != value)
            checker_broken(checker, 4, (int)key, "%s: the dot of value %u also names value %u",
                           where, value, named);
    }
    if (object->clock.count > CHECKER_CLOCK_MAX)
        checker_broken(checker, 13, (int)key, "%s: a clock of %u actors", where,
                       object->clock.count);
    if (ledger_class(key) != KEY_LWW)
        check_gone(checker, key, object, where);
}

static void note_owned(struct checker *checker, unsigned key, unsigned machine,
                       const struct object *object)
{
    version_vector_join(&checker->held[key][machine], &object->clock);
    for (unsigned i = 0; i < object->version_count; i++) {
        struct mint *mint = ledger_mint_find(&checker->ledger, key, object->versions[i].dot);

        if (mint)
            mint->owned |= (uint16_t)(1U << machine);
    }
}

/* A node that has what replaces a value acknowledges its put without writing the value. */
static void note_outdated(struct checker *checker, unsigned key, unsigned machine,
                          const struct object *object)
{
    struct ledger *ledger = &checker->ledger;
    unsigned *first = &ledger->key[key].first_open;

    ledger->key[key].stored_on |= (uint16_t)(1U << machine);
    for (unsigned i = *first; i < ledger->op_count; i++) {
        const struct op *op = &ledger->ops[i];

        if (op->key != key || op->state != OP_OPEN)
            *first += *first == i;
        else if (ledger_dots_covered(ledger, &object->clock, op->value) > 0 &&
                 !checker_live(checker, object, op->value))
            ledger->values[op->value].outdated_on |= (uint16_t)(1U << machine);
    }
}

void checker_stored(struct checker *checker, unsigned machine, const struct store_record *record)
{
    int found = ledger_key_find(record->key.bucket, record->key.key);

    if (found < 0 || !object_decode(&checker->decoded, record->object))
        checker_broken(checker, 4, found, "a node stores something that nobody put");
    else
        checker_object(checker, (unsigned)found, &checker->decoded, "in a store");
    if (found >= 0)
        note_outdated(checker, (unsigned)found, machine, &checker->decoded);
    if (found >= 0 && record->key.space == STORE_OWN)
        note_owned(checker, (unsigned)found, machine, &checker->decoded);
    if (checker->outsiders >> machine & 1)
        return; /* it took no part in the purges */
    for (unsigned i = 0; i < checker->decoded.version_count && !checker->failed; i++) {
        const struct dot *dot = &checker->decoded.versions[i].dot;

        checker_not_purged(checker, (unsigned)found,
                           ledger_dot_find(&checker->ledger, (unsigned)found, *dot), dot);
    }
}

static void note_forward(struct checker *checker, struct bytes payload)
{
    struct rpc_request request;
    struct rpc_refusal refusal;
    struct op *op = NULL;

    if (rpc_request_decode(payload, &request, &refusal) == 0)
        op = ledger_op_find(&checker->ledger, &request.options.request_id);
    if (op)
        op->forwarded = true;
}

void checker_frame(struct checker *checker, struct bytes content, bool between_nodes)
{
    struct object *object = &checker->decoded;
    struct message message;
    int key = -1;

    if (!message_decode(content, &message)) {
        checker_broken(checker, 14, -1, "a node sent a frame that cannot be decoded");
        return;
    }
    checker->frames_checked++;
    if (message.kind == MESSAGE_FORWARD && between_nodes)
        note_forward(checker, message.payload);
    if (!message.object.data)
        return;
    if ((message.kind == MESSAGE_JOIN && register_is_delta(message.object)) ||
        (message.bucket.size == 0 && register_decode(message.object, &(struct register_record){0})))
        return; /* register_checker.h sees it when it is stored */
    if (!object_decode(object, message.object)) {
        checker_broken(checker, 14, -1, "a node sent an object that cannot be decoded");
        return;
    }
    if (message.key.data) {
        key = ledger_key_find(message.bucket, message.key);
    } else if (object->version_count > 0) { /* a read's reply does not say whose it is */
        unsigned value = ledger_value_find(&checker->ledger, object->versions[0].value);

        key = value ? (int)checker->ledger.ops[checker->ledger.values[value].op].key : -1;
    }
    if (key >= 0)
        checker_object(checker, (unsigned)key, object, "in a frame");
}

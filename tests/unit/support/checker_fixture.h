/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps of short histories, for the tests of the checker. */
#pragma once

#include "proto/base/memory.h"
#include "tests/sim/checkers/checker.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { KEY = 0, LWW_KEY = 10, OWNERS = 0x7, N_MAX = 3, VALUE_SIZE = 40, VALUES_MAX = 16 };
enum { TIMEOUT_US = 1000 };

static const struct actor actor = {.run = 0x1234, .e = 1}, second_actor = {.run = 0x5678, .e = 1};

struct world {
    uint64_t now_us;
    unsigned key; /* of the next operations */
    bool blind;   /* of the next writes */
    struct checker checker;
    struct buffer bytes[VALUES_MAX]; /* by value */
};

static inline int set_up(void **state)
{
    struct world *world = mem_alloc(sizeof(*world));
    static const uint8_t key[CLUSTER_KEY_SIZE] = {1};

    world->now_us = 1;
    checker_init(&world->checker, bytes_of_string("checked"), key, &world->now_us);
    world->checker.n_max = N_MAX;
    for (unsigned i = 0; i < LEDGER_KEYS; i++)
        world->checker.owners[i] = OWNERS;
    *state = world;
    return 0;
}

static inline int tear_down(void **state)
{
    struct world *world = *state;

    for (unsigned i = 0; i < VALUES_MAX; i++)
        buffer_fini(&world->bytes[i]);
    checker_fini(&world->checker);
    mem_free(world);
    return 0;
}

/* --- histories ----------------------------------------------------------------------------- */

static inline struct op *op_at(struct world *world, unsigned index)
{
    return &world->checker.ledger.ops[index];
}

static inline unsigned begin(struct world *world, enum op_kind kind, const struct context *context)
{
    struct op op = {.kind = kind, .key = world->key, .attempts = 1, .begin_us = ++world->now_us};

    op.timeout_us = op.begin_us + TIMEOUT_US;
    op.blind = world->blind && kind != OP_GET;
    op.needed = 2;
    op.needed_owners = 1;
    if (context) {
        op.has_context = true;
        context_join(&op.context, context);
    }
    return ledger_begin(&world->checker.ledger, &op, VALUE_SIZE);
}

/* The answer arrives, and says `owners`. */
static inline void end(struct world *world, unsigned index, unsigned owners)
{
    struct op *op = op_at(world, index);

    op->state = OP_DONE;
    op->end_us = ++world->now_us;
    op->owners = (int)owners;
    checker_answered(&world->checker, index);
}

static inline struct bytes value_bytes(struct world *world, unsigned value)
{
    struct buffer *buffer = &world->bytes[value];

    assert_true(value < VALUES_MAX);
    if (buffer->size == 0)
        ledger_value_bytes(&world->checker.ledger, value, buffer);
    return buffer_bytes(buffer);
}

/* Puts the value of `op` into the object, by the actor, in place of what the context covers. */
static inline struct dot mint(struct world *world, struct object *object, unsigned op,
                              struct actor by)
{
    const struct op *put = op_at(world, op);
    const struct context *context = put->has_context ? &put->context : NULL;
    struct version version = {.dot.actor = by, .value = value_bytes(world, put->value)};

    version.dot.counter = object_next_counter(object, context, by);
    version.request_id = put->id;
    assert_true(object_put(object, context, &version));
    return version.dot;
}

static inline void write_to(struct world *world, unsigned op, unsigned machines)
{
    for (unsigned m = 0; m < LEDGER_NODES; m++) {
        if (machines & 1U << m)
            checker_written(&world->checker, m, 0, 1, value_bytes(world, op_at(world, op)->value));
    }
}

/* A put that two owners took, and whose object everybody saw; returns its operation. */
static inline unsigned put(struct world *world, struct object *object,
                           const struct context *context)
{
    unsigned op = begin(world, OP_PUT, context);

    (void)mint(world, object, op, actor);
    checker_object(&world->checker, world->key, object, "in a test");
    write_to(world, op, 0x3);
    end(world, op, 2);
    assert_false(world->checker.failed);
    return op;
}

static inline void show(struct world *world, unsigned op, unsigned value)
{
    struct op *get = op_at(world, op);

    get->shown = mem_resize(get->shown, get->shown_count + 1, sizeof(*get->shown));
    get->shown[get->shown_count++] = value;
}

static inline void tell(struct world *world, unsigned op, const struct object *covered)
{
    op_at(world, op)->told = true;
    context_of(&op_at(world, op)->covers, covered);
}

static inline void expect_kept(struct world *world)
{
    assert_false(world->checker.failed);
}

static inline void expect_broken(struct world *world, unsigned promise)
{
    assert_true(world->checker.failed);
    assert_int_equal(world->checker.promise, promise);
}

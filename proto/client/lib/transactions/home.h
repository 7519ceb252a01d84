/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the home of a transaction, and the item that the library marks as hot by itself. All
 * libraries must choose alike, because any of them may repeat a commit (client-calls.md, "The hot
 * op"). So the choice depends only on the set of items, and not on their order. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"
#include "proto/client/shoal_transaction.h"

/* Begins as all zeros. */
struct home {
    struct shoal_op last; /* the home if the library marks nothing */
    struct shoal_op add;
    size_t count, adds;
    bool creates;
};

static inline bool op_comes_after(const struct shoal_op *op, const struct shoal_op *other)
{
    int order = op->hot - other->hot;

    if (order == 0) {
        order = bytes_compare(bytes_of(op->bucket.data, op->bucket.size),
                              bytes_of(other->bucket.data, other->bucket.size));
    }
    if (order == 0) {
        order = bytes_compare(bytes_of(op->key.data, op->key.size),
                              bytes_of(other->key.data, other->key.size));
    }
    return order > 0;
}

static inline bool op_creates(const struct shoal_op *op)
{
    return op->action == SHOAL_OP_PUT && (op->condition == SHOAL_IF_ABSENT ||
                                          (op->condition == SHOAL_IF_MATCH && op->version == 0));
}

static inline void home_consider(struct home *home, const struct shoal_op *op)
{
    home->count++;
    home->creates |= op_creates(op);
    if (op_comes_after(op, &home->last))
        home->last = *op;
    if (op->action == SHOAL_OP_ADD) {
        home->add = *op;
        home->adds++;
    }
}

/* The mark must cost little if the add is not busy after all.
 * - Of two items, it makes the other one locked. So that one must be new, and hence not busy.
 * - Of more, it drops the lock that gets a new home's ballot in advance, and so would add a round.
 *   But a register from which something is taken is hardly ever new. */
static inline bool home_marks_add(const struct home *home)
{
    return home->adds == 1 && !home->last.hot &&
           (home->count > 2 ? home->add.amount < 0 : home->creates);
}

static inline const struct shoal_op *home_op(const struct home *home)
{
    return home_marks_add(home) ? &home->add : &home->last;
}

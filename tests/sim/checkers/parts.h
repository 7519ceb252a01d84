/* SPDX-License-Identifier: Apache-2.0
 *
 * What the checker's own files ask of each other. */
#pragma once

#include "tests/sim/checkers/checker.h"

static inline unsigned checker_ever_owners(const struct checker *checker, unsigned key)
{
    return checker->owners[key] | checker->other_owners[key];
}

/* False: the values that the read shows break a promise. */
bool checker_shown(struct checker *checker, const struct op *op);

/* A node that the cluster has left behind may serve in an old epoch, but members ignore it. So this
 * drops the read's counts of each region in which perhaps no member has answered. False: that holds
 * for all regions, and the read promises nothing. */
bool checker_discount_outsiders(const struct checker *checker, struct op *read);

/* Whether the read must know this operation: a write of its key, by R + W > N. */
bool checker_overlaps(const struct checker *checker, const struct op *write, const struct op *read);

/* Whether the clock covers this write, or what replaced it. */
bool checker_covers_write(const struct checker *checker, const struct version_vector *clock,
                          const struct op *write);

/* Whether a version of the object holds this value. */
bool checker_live(const struct checker *checker, const struct object *object, unsigned value);
bool checker_dot_lives(const struct object *object, struct dot dot);

/* The value is stored under this dot, or shown to a client (NULL). */
void checker_not_purged(struct checker *checker, unsigned key, unsigned number,
                        const struct dot *dot);
/* The answer covers the read's context, but for destroyed writes that no owner has. */
bool checker_context_met(const struct checker *checker, const struct op *read);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Solo writes: those that a node acknowledged with `w: 1` while it had no link to any member. Their
 * actors have their own `run` numbers, the *solo runs*. If the cluster removes the node meanwhile,
 * its store is useless, because it may hold values whose tombstones the others have purged. Only
 * the solo writes are safe to hand back, since no other node has ever seen them. ring/README.md has
 * the rules.
 *
 * A list of solo runs is a sequence of u64. */
#pragma once

#include "proto/model/object.h"

bool solo_runs_have(struct bytes runs, uint64_t run);

/* Records the request ids of the older values that a solo write removed when it turned `before`
 * into `object`. This is needed only if other older values stay, because the version vector cannot
 * then cover just the removed ones. */
void solo_note_removals(struct object *object, const struct object *before, struct bytes runs);

/* Reduces an object to the effects of its solo writes. Their increments move to `epoch`, which no
 * owner may have compacted yet (counter_fold). Counters then point into `values`. Returns false if
 * nothing is left. */
bool solo_reduce(struct object *object, struct bytes runs, uint64_t epoch, struct buffer *values);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Solo writes: those that a node acknowledged with `w: 1` while it had no link to any member. Their
 * actors come from separate runs, the *solo runs*. If the node is given up meanwhile, its store is
 * useless, because it may hold values whose tombstones the others have purged. Only the solo writes
 * are safe to hand back, since no other node has ever seen them. ring/README.md has the rules.
 *
 * A list of solo runs is a sequence of u64. */
#pragma once

#include "proto/model/object.h"

bool solo_runs_have(struct bytes runs, uint64_t run);

/* Call this after a solo write has turned `before` into `object`. A version vector cannot cover one
 * of an actor's values without covering the earlier ones. So if older values stay, this records the
 * removed ones as dead ids. */
void solo_note_removals(struct object *object, const struct object *before, struct bytes runs);

/* Reduces an object to the effects of its solo writes. Their increments move to `epoch`, which no
 * owner may have folded yet. Counters then point into `values`. Returns false if nothing is
 * left. */
bool solo_reduce(struct object *object, struct bytes runs, uint64_t epoch, struct buffer *values);

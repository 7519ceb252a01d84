/* SPDX-License-Identifier: Apache-2.0
 *
 * Solo writes: those that a node acknowledged with `w: 1` while it had no link to any member. They
 * get actors of runs of their own, the *solo runs*. If the node is given up meanwhile, its store is
 * useless, because it may hold values whose tombstones the others have purged. Only the solo writes
 * are safe to hand back, since no other node has ever seen them. ring/README.md has the rules.
 *
 * A list of solo runs is a sequence of u64. */
#pragma once

#include "proto/model/object.h"

bool solo_runs_have(struct bytes runs, uint64_t run);

/* Call it after a solo write has made `object` of `before`. A version vector cannot say that one of
 * an actor's values is gone without speaking of the others, too. So where older values stay, this
 * records the removed ones by their request ids. */
void solo_note_removals(struct object *object, const struct object *before, struct bytes runs);

/* Reduces a record's object to what its solo writes did. Their increments move to `epoch`, which no
 * owner may have folded yet. The values of counters are then in `values`. False: nothing is left.
 */
bool solo_reduce(struct object *object, struct bytes runs, uint64_t epoch, struct buffer *values);

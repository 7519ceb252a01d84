/* SPDX-License-Identifier: Apache-2.0
 *
 * Overwrites of a busy key. An overwrite replaces only what its own read has found (read_first.h).
 * So concurrent ones leave siblings, each write carries all of these to every owner, and at the
 * nodes' limit the write is refused. Two rules prevent that:
 *
 * - The overwrites of one key take turns, in the order of their submission. A turn only saves work,
 *   so an overwrite that has waited for half of its timeout goes on without one.
 * - Other clients can still fill the key. An overwrite that is refused with `too_many_siblings`
 *   then reads again, unless an earlier attempt of it may have been applied. */
#pragma once

#include "proto/client/lib/dispatch.h"

/* For a request that is about to read first. True: it has been paused until its turn. */
bool overwrites_must_wait(struct client_turn *turn, struct pending *pending);
/* For the holder of a turn, when it has ended. */
void overwrites_pass_turn(struct client_turn *turn, const struct pending *holder);
/* For a write that has failed. True: it will begin anew with its read. */
bool overwrites_read_again(struct client_turn *turn, struct pending *pending);

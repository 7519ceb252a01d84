/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps overwrites of a busy key from piling up siblings. An overwrite replaces only the values
 * that its own read has found (read_first.h), so concurrent overwrites leave siblings. Each write
 * then carries all siblings to every owner, and is refused once they reach the nodes' limit. Two
 * rules prevent that:
 *
 * - The overwrites of one key wait in a line, and each begins when the one before it has ended. So
 *   they also take effect in the order of their submission. A write that does not read first, such
 *   as one with `lww`, leaves the line as soon as it is sent. All puts and deletes that have to
 * wait for a link join the line too, because the queue might reverse them, and with `lww` the one
 * that arrives last wins.
 * - Other clients can still fill the key. An overwrite that is refused with `too_many_siblings`
 *   then reads again, unless an earlier attempt of it may have been applied. */
#pragma once

#include "proto/client/lib/dispatch.h"

/* Adds a new request to its key's line, and pauses it until it is the first there. */
void overwrites_line_up(struct client_turn *turn, struct pending *pending);
/* These are for a request in a line, after each attempt and when it has ended. */
void overwrites_note_sent(struct client_turn *turn, struct pending *pending);
void overwrites_leave_line(struct client_turn *turn, struct pending *pending);
/* Call it for a write that has failed. Returns true if the write will begin again with its read. */
bool overwrites_read_again(struct client_turn *turn, struct pending *pending);

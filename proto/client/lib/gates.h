/* SPDX-License-Identifier: Apache-2.0
 *
 * Limits how many writes to one register a client has under way. */
#pragma once

#include "proto/client/lib/dispatch.h"

/* Counts a write to a register in the client's `gates`. Returns false if too many writes are under
 * way for that register already. */
bool gates_admit(struct client *client, struct pending *pending);

/* Call it when a write to a register has ended. It admits one of the writes that wait for the same
 * entry of `gates`. */
void gates_admit_next(struct client_turn *turn, uint16_t gate);

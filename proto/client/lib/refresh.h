/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the layout and the members' addresses current. Addresses change while the digest stays the
 * same, so a handle that is in use asks again from time to time, and after a link has failed. */
#pragma once

#include "proto/client/lib/dispatch.h"

/* Asks the next node for the layout, if it is wanted. */
void refresh_ask(struct client_turn *turn);
void refresh_answer(struct client_turn *turn, struct link *link,
                    const struct rpc_response *response);

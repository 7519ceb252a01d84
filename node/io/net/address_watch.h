/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a node follow its name to a new address. The watch lists the machine's addresses every
 * second. Only if the node may move to one of them (own_address.h) does it look the name up. If the
 * name gives such an address, the watch sets `own->next`, and feeds EVENT_ADDRESS_CHANGED.
 *
 * The node then restarts within its process. So gossip, the links and the gate need no rule for a
 * running node whose address changes. */
#pragma once

#include "node/io/loop/feed.h"
#include "node/io/net/own_address.h"

#include <ev.h>

/* `name` is the host and port that the node advertises. The caller keeps ownership of `own`. */
struct address_watch *address_watch_new(const char *name, struct own_address *own,
                                        struct ev_loop *loop, struct feed *feed);
/* Whether the last attempt to list the addresses has failed. Accepts NULL. */
bool address_watch_is_blind(const struct address_watch *watch);
/* Accepts NULL. */
void address_watch_free(struct address_watch *watch);

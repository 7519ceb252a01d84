/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets the requests of a handle with `stall_us` outlast a stall of their only node. A silent link
 * is still replaced, because the fault may lie with the connection, and other nodes are tried as
 * soon as ever. For a handle without `stall_us`, none of this has any effect. */
#pragma once

#include "proto/client/lib/client.h"

/* Records that the node's last failure was silence. Watches and followers that it has left without
 * a node fail after their timeout, however long they were to wait for a change. */
void stalls_note(struct client *client, struct endpoint *endpoint, bool has_accepted);
/* Whether some node has failed by silence, and so may yet answer. */
bool stalls_may_end(const struct client *client);
/* Returns the further time that a node gets for an answer, because it has been late repeatedly and
 * all others have failed. */
uint64_t stalls_extra_us(const struct client *client, const struct endpoint *endpoint);
/* Whether a silent link stays open, because none of its requests could be sent again. */
bool stalls_keep_link(const struct client *client, const struct link *link);

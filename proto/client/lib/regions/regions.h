/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a handle in its region, fails over, and returns (use/regions.md).
 *
 * Only links to the active region come up. A node of another region tells the addresses of all
 * regions during its greeting, and then counts as failed. So the rest of the machine needs to know
 * nothing about regions. */
#pragma once

#include "proto/client/lib/dispatch.h"
#include "proto/msgpack/tree.h"

/* As shoal_set_region. */
MUST_CHECK int regions_set(struct client *client, const char *home, const char *failover);
void regions_fini(struct regions *regions);

void regions_note_hello(struct client_turn *turn, struct link *link, const msgpack_object *hello);
/* Whether the link may come up. If not, regions_refuse gives the reason. */
bool regions_admit(const struct client *client, const struct link *link);
void regions_refuse(const struct client *client, struct link *link);
/* Returns the name of the active region if only nodes of other regions answer, and otherwise
 * NULL. */
const char *regions_unreachable_name(const struct client *client);
/* Whether a node that is not admitted is worth asking for the addresses of the regions. */
bool regions_want_addresses(const struct client *client, const struct link *link);
/* Stores the regions' addresses from an answer to `layout`. Returns true if it is the layout of the
 * active region. */
bool regions_note_layout(struct client *client, const struct link *link, struct bytes layout);

/* Call it when a request waits and no link is ready. It may choose the home region, or fail
 * over. */
void regions_note_no_link(struct client_turn *turn);
/* Call it when a request's link has broken. It starts the timer for failover, unless that is
 * running. */
void regions_note_loss(struct client_turn *turn);
/* Call it when a request was answered. The answer may stop the timer for failover, and `not_ready`
 * starts it. */
void regions_note_answer(struct client_turn *turn, struct pending *pending, const struct link *link,
                         const struct rpc_response *response);
/* Whether a request may still find a node, although all known ones have failed. */
bool regions_may_find_node(const struct regions *regions);
/* Greets a node of the home region from time to time, while another region is active. */
void regions_probe(struct client_turn *turn);
/* Closes the links to a former region whose requests have all been answered. */
void regions_drain(struct client_turn *turn);

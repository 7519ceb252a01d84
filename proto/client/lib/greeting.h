/* SPDX-License-Identifier: Apache-2.0
 *
 * The first messages on a link. They check that the node belongs to the handle's cluster, and only
 * then show the token (deploy/manual/reference/client-protocol.md). A link that fails gets
 * `refusal` set.
 *
 * While the handle knows no cluster, it knows only the nodes that the user named. It uses them even
 * if they have not joined one, so that `status` can say why. Such links are checked again as soon
 * as the cluster is known. */
#pragma once

#include "proto/client/lib/dispatch.h"

void greeting_begin(struct client_turn *turn, struct link *link);
/* Handles an answer to `hello` or `layout` while the link is in LINK_GREETING. Returns true if the
 * greeting is complete and the link may be used. */
bool greeting_answer(struct client_turn *turn, struct link *link,
                     const struct rpc_response *response);
/* Call it when the node's answer names a layout, which shows that it has joined a cluster. It may
 * begin the greeting again. */
void greeting_saw_layout(struct client_turn *turn, struct link *link);

/* Whether the settings of the link's node give this bucket `lww`. */
bool greeting_bucket_is_lww(const struct link *link, struct bytes bucket);
/* Returns any link whose greeting is complete, or NULL. */
const struct link *greeting_any_link(const struct client *client);

bool cluster_id_valid(struct bytes id);

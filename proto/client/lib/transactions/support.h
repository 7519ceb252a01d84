/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a transaction from a node whose limits it exceeds, according to its `hello`. Such a node
 * might close the connection instead of answering. That would hit the connection's other requests
 * too, and leave the commit's outcome in doubt.
 *
 * Likewise, a node of 0.15 gets no commit with a hot item. The library does not take its own mark
 * (home.h) back for such a node: each reply has the commit's id, so the caller may repeat any
 * commit anywhere, and all attempts must have the same home. */
#pragma once

#include "proto/client/lib/dispatch.h"
#include "proto/msgpack/tree.h"

void support_note_hello(struct link *link, const msgpack_object *hello);

/* Returns whether the transaction may be sent on this link. If not, it has failed, or looks for
 * another node. */
MUST_CHECK bool support_admits(struct client_turn *turn, struct pending *pending,
                               struct link *link);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a transaction from a node whose limits it exceeds, according to its `hello`. Such a node
 * might close the connection instead of answering. That would hit the connection's other requests
 * too, and leave the commit's outcome in doubt. */
#pragma once

#include "proto/client/lib/dispatch.h"

/* Returns whether the transaction may be sent on this link. If not, it has failed. */
MUST_CHECK bool support_admits(struct client_turn *turn, struct pending *pending,
                               struct link *link);

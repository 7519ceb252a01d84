/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns a change of a counter, set or map into a request of the protocol. */
#pragma once

#include "proto/client/lib/pending.h"

/* Checks a change and packs its edits into `packed`. Returns 0, an outcome of enum shoal_outcome,
 * or -ENOMEM. `ret_plain` gets the part of the request that pending_add accepts, and its value
 * points into `packed`. */
MUST_CHECK int edits_pack(const struct shoal_change_request *request, struct buffer *packed,
                          struct shoal_request *ret_plain);
/* Adds the parts of the change that pending_add has not taken. */
void edits_complete(struct pending *pending, const struct shoal_change_request *request);

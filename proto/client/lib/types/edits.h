/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns a change of a counter, set or map into a request of the protocol. */
#pragma once

#include "proto/client/lib/pending.h"

/* Whether the change can be sent: 0, an outcome of enum shoal_outcome, or -ENOMEM. `ret_plain` is
 * the part of it that pending_add takes; its value looks into `packed`. */
MUST_CHECK int edits_pack(const struct shoal_change_request *request, struct buffer *packed,
                          struct shoal_request *ret_plain);
/* Adds the parts of the change that pending_add has not taken. */
void edits_complete(struct pending *pending, const struct shoal_change_request *request);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a drop from succeeding without its quorum. A page whose deletes may have missed it can be
 * repeated, because the node then deletes those keys again. */
#pragma once

#include "proto/client/lib/pending.h"
#include "proto/client/lib/reply.h"

/* Handles a page that has the flag `uncounted`, which says that some deletes may have failed. The
 * reply becomes a failure, unless a next page will repeat those deletes. */
void drops_check_page(struct pending *pending, const struct reply_notes *notes, const char *node);
/* Sets `may_apply` in the reply of a drop that has finally failed. */
void drops_finish_failure(struct pending *pending);

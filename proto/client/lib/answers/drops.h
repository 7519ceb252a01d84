/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a drop from succeeding without its quorum. A delete that misses its quorum still leaves
 * tombstones on the owners that it has reached. When the page is repeated, a node before 0.7 skips
 * a key if the `r` owners that it reads all have the tombstone. That proves a majority, but not `w:
 * all` or `dw`. Any repeat may go to such a node, so a drop that needs more than a majority fails
 * as soon as a delete may have missed its quorum. A drop with a consistency level may be repeated,
 * because only newer nodes accept it. `sloppy_quorum` is sent as numbers, so it counts as none. */
#pragma once

#include "proto/client/lib/endpoint.h"
#include "proto/client/lib/pending.h"
#include "proto/client/lib/reply.h"

/* Sets `doubt_ends_drop`, before an attempt on this link. */
void drops_decide(struct pending *pending, const struct link *link);
/* Handles a page that has the flag `uncounted`, which says that some deletes may have failed. The
 * reply becomes a failure, unless the next page will safely repeat those deletes. */
void drops_check_page(struct pending *pending, const struct reply_notes *notes, const char *node);
/* Sets `may_apply` and the reason in the reply of a drop that has finally failed. */
void drops_finish_failure(struct pending *pending);

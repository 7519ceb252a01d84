/* SPDX-License-Identifier: Apache-2.0
 *
 * Adds the requests of shoal_index.h to the client machine's table. */
#pragma once

#include "proto/client/lib/pending.h"
#include "proto/client/shoal_index.h"

/* A declaration or a drop is repeated at this pace, by default for so long, until it is done. */
enum { INDEXES_PAUSE_US = 50 * 1000, INDEXES_WAIT_MS = 60000 };

/* Makes a failure of the last reply to a change that is not done, and sets its `may_apply`.
 * `has_begun` says whether a node has accepted an earlier request for that change. */
void indexes_give_up(struct shoal_reply *reply, bool has_begun);

/* These check the request, and then work like pending_add. */
MUST_CHECK int indexes_add_query(struct pending_table *table,
                                 const struct shoal_query_request *given, uint64_t now_us,
                                 struct pending **ret_pending);
MUST_CHECK int indexes_add_change(struct pending_table *table,
                                  const struct shoal_index_request *given, uint64_t now_us,
                                  struct pending **ret_pending);

/* Works like sized_copy, for a struct whose first member is its size. */
MUST_CHECK int indexes_copy_sized(const void *given, void *ret_own, size_t own_size);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Adds the requests of shoal_transaction.h to the client machine's table. */
#pragma once

#include "proto/client/lib/pending.h"
#include "proto/client/shoal_transaction.h"

/* These check the request, and then work like pending_add. The request's `value` has the packed
 * items. Its bucket and key are not sent. They name the register that decides the transaction and
 * keeps its receipt, so that it is routed and gets its id like a request for that register. */
MUST_CHECK int transactions_add_commit(struct pending_table *table,
                                       const struct shoal_commit_request *given, uint64_t now_us,
                                       struct pending **ret_pending);
MUST_CHECK int transactions_add_snapshot(struct pending_table *table,
                                         const struct shoal_snapshot_request *given,
                                         uint64_t now_us, struct pending **ret_pending);

/* Whether an op's ttl_ms is meant as a point in time (ttl.h). False for a malformed request. */
bool transactions_have_unix_time(const struct shoal_commit_request *given, uint64_t now_ms);
/* Returns the first outcome other than 0 that `check` gives for an op. A malformed request passes,
 * because its submission reports that. */
MUST_CHECK int transactions_check_ops(const struct shoal_commit_request *given,
                                      int (*check)(const void *context, const struct shoal_op *op),
                                      const void *context);

uint64_t transactions_item_count(const struct pending *pending);

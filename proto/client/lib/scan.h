/* SPDX-License-Identifier: Apache-2.0
 *
 * Adds a scan to the client machine's table of requests. */
#pragma once

#include "proto/client/lib/pending.h"
#include "proto/client/shoal_scan.h"

/* Checks the request, and then works like pending_add. */
MUST_CHECK int scan_add_pending(struct pending_table *table,
                                const struct shoal_scan_request *request, uint64_t now_us,
                                struct pending **ret_pending);

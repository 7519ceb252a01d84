/* SPDX-License-Identifier: Apache-2.0
 *
 * What `shoald --check DIR` says about a stopped store: the store opens read_only, by the same
 * recovery as ever, and nothing is written.
 *
 *     options.read_only = true;
 *     store = store_new(&options, segments, count, &effects);
 *     while (store_status says that it is not opened)
 *         answer each EFFECT_DISK_READ in `effects` by EVENT_DISK_READ through store_step;
 *     store_check_report(store, &text);
 */
#pragma once

#include "node/store/store.h"

/* Appends the report: lines of text. The store is opened. True: nothing is lost; an unfinished
 * write at the end, and what was written again elsewhere, are no loss. */
bool store_check_report(const struct store *store, struct buffer *text);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The report of `shoald --check DIR` about a stopped store. The store is opened `read_only` by the
 * usual recovery, so nothing is written.
 *
 *     options.read_only = true;
 *     store = store_new(&options, segments, count, &effects);
 *     while (store_status says that it is not opened)
 *         answer each EFFECT_DISK_READ in `effects` by EVENT_DISK_READ through store_step;
 *     store_check_report(store, &text);
 */
#pragma once

#include "node/store/store.h"

/* Appends the report, as lines of text, for a store that has finished opening. Returns true if
 * nothing is lost. An unfinished write at the end is no loss, and neither is damage to bytes that
 * were written again elsewhere. */
bool store_check_report(const struct store *store, struct buffer *text);

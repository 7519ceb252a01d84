/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which items of a counter, set or map an import must write, and groups them into changes.
 * An item that needs no write stays in the key's array, and is `done`. */
#pragma once

#include "deploy/tool/backup/export/export_file.h"

/* Leaves the live items of the key's first type, sorted by name and expiry, and sets `type`. If
 * there are some, it also removes the plain values. True: it has removed other live types. */
bool import_items_arrange(struct export_key *key, uint64_t now_ms);

/* Marks the items that the cluster has. True: one of them has another value there. */
bool import_items_match(struct export_key *key, struct shoal_typed found, uint64_t now_ms);

/* Takes the missing items that expire first, and sets the type, the expiry and the amount or edits
 * of `request`. The edits are in `edits`. False: no item is missing. */
bool import_items_take(struct export_key *key, uint64_t now_ms, struct buffer *edits,
                       struct shoal_change_request *request);
/* Whether there is a counter among the items that were taken last. */
bool import_items_have_counter(const struct export_key *key);
/* Marks the items that were taken last as stored. */
void import_items_stored(struct export_key *key);

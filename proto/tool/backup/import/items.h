/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which items of a counter, set or map an import must write, and groups them into changes.
 * An item that needs no write stays in the key's array, and is `done`. */
#pragma once

#include "proto/tool/backup/export/export_file.h"

/* Removes the expired items, sets the key's `type`, and sorts the items by name and expiry. If the
 * key has several types, only the first in the order of enum shoal_type stays. If any item is left,
 * the plain values are removed too. Returns true if it has removed live data of another type. */
bool import_items_arrange(struct export_key *key, uint64_t now_ms);

/* Marks the items that the cluster already has (`found`) as done. Returns true if one of them has
 * another value in the cluster. */
bool import_items_match(struct export_key *key, struct shoal_typed found, uint64_t now_ms);

/* Fills `request` with the next change, which consists of the missing items that expire first. It
 * marks them as taken, and sets the request's type, its expiry, and its amount or edits. The buffer
 * `edits` holds the edits. Returns false if no item is missing. */
bool import_items_take(struct export_key *key, uint64_t now_ms, struct buffer *edits,
                       struct shoal_change_request *request);
/* Whether the last call of import_items_take has taken a counter. */
bool import_items_have_counter(const struct export_key *key);
/* Marks the items from the last call of import_items_take as done. */
void import_items_stored(struct export_key *key);

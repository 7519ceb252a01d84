/* SPDX-License-Identifier: Apache-2.0
 *
 * Unreadable records and damage markers (node/store/README.md). Private to node/store. */
#pragma once

#include "node/store/index/index.h"
#include "node/store/log/log.h"

/* Returns the outcome of reading a record of kind LOG_UNREADABLE, which is either
 * STORE_E_DAMAGE_MARKER or STORE_E_UNREADABLE. */
int store_damage_outcome(const struct log_record *record);
/* Returns the key of a record that cannot be decoded. The key is all zeroes if the record's header
 * is damaged beyond correction. */
struct store_key store_damage_key(struct store *store, struct log_location location,
                                  struct bytes bytes);

/* Returns the entry of a damage marker that has no name and covers this key, or NULL. Such a marker
 * lies at the key's position, or at the first position of its partition. */
struct entry *store_nameless_marker(const struct store *store, const struct store_key *key);
/* Removes the nameless marker at the key's position. A marker for the whole partition stays. */
void store_remove_nameless_marker(struct store *store, const struct store_key *key);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Unreadable records and damage markers (node/store/README.md). Private to node/store. */
#pragma once

#include "node/store/index/index.h"
#include "node/store/log/log.h"

/* The outcome of reading a record of kind LOG_UNREADABLE. */
int store_damage_outcome(const struct log_record *record);
/* The key of a record that cannot be decoded; it has no name if that is destroyed. */
struct store_key store_damage_key(struct store *store, struct log_location location,
                                  struct bytes bytes);

/* The marker without a name that stands for this key, or for its partition; NULL: none. */
struct entry *store_nameless_marker(const struct store *store, const struct store_key *key);
/* Removes the nameless marker at the key's position. A marker for the whole partition stays. */
void store_remove_nameless_marker(struct store *store, const struct store_key *key);

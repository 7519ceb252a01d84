/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares a store's secondary indexes with ones that are built afresh from its records. Call it
 * when the store has opened, to judge what it has loaded, or at any later time. */
#pragma once

struct disk;
struct store;

/* Returns NULL, or what is wrong with one of the indexes that the store takes for whole. It adds
 * their number to `*compared`. Keys whose records are gone or damaged may have any entries. */
const char *loaded_terms_check(struct store *store, const struct disk *disk, unsigned *compared);

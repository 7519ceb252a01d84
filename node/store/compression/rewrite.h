/* SPDX-License-Identifier: Apache-2.0
 *
 * What compression changes in compaction: which segments it rewrites although they are not dead,
 * and in which form it copies a record.
 *
 * While compression is on, plain records are compressed, and compressed ones are copied as they
 * are. While it is off, compressed records become plain again, provided that the disk has room for
 * all of them. Private to node/store. */
#pragma once

#include "node/store/compression/codec.h"
#include "node/store/index/index.h"
#include "node/store/log/log.h"
#include "node/store/log/segments.h"

/* Hints are left alone, because they are normally delivered and removed soon. */
static inline bool entry_is_compressible(const struct entry *entry)
{
    return !entry_is_compressed(entry) && entry->sizes <= INDEX_COMPRESSED_MAX &&
           !(entry->flags & (ENTRY_HINT | ENTRY_UNREADABLE));
}

/* Returns the compressed object, which is valid until the next call. The result is empty if
 * compression would save too little. */
struct bytes store_compress_object(struct store *store, struct dictionary *dictionary,
                                   struct bytes object);

/* Whether a pass of compaction that begins now turns compressed records into plain ones. */
bool store_rewrite_expands(const struct store *store);
bool store_rewrite_wants(const struct store *store, const struct segment *segment);
/* Compresses or decompresses `copy`, the live record that compaction is about to append, as the
 * setting and the dictionaries require. `plain` is its uncompressed object. */
void store_rewrite_record(struct store *store, const struct entry *entry, struct bytes plain,
                          struct log_record *copy);
/* Closes the open segment if it should be rewritten, because compaction takes only closed ones. */
void store_rewrite_tick(struct store *store);

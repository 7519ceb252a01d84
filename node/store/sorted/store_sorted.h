/* SPDX-License-Identifier: Apache-2.0
 *
 * What the rest of the store calls. Without `options.sorted`, the store has an empty list of sets.
 */
#pragma once

#include "node/store/recovery/scan.h"
#include "node/store/sorted/sets.h"

struct entry;

struct store_sorted {
    struct sorted_sets *sets;
    struct sorted_sets none;
    uint64_t unsaved; /* what building the sets that no checkpoint has would cost, in keys */

    /* The pass over the log. */
    struct store_scan scan;
    uint64_t tag; /* of the read under way; 0: none */
    bool in_segment;
    struct sorted_known known;
};

/* `record` becomes the newest of its key. `before` is NULL for a new key. */
void store_sorted_follow(struct store *store, const struct store_record *record,
                         const struct entry *before, const struct entry *after);
/* `entry` points to the record. */
void store_sorted_put(struct store *store, struct sorted_set *set,
                      const struct store_record *record, const struct entry *entry);

/* saved.c. The first is for the beginning of a round. The second appends the object of the next
 * LOG_NAMES record, of about this size. False: none is left. */
void store_sorted_begin_round(struct store *store);
MUST_CHECK bool store_sorted_cut(struct store *store, struct buffer *object, uint64_t size);
bool store_sorted_wants_round(const struct store *store);
/* Empties the sets for a start that reads a checkpoint, or else the whole log. */
void store_sorted_reset(struct store *store, bool from_checkpoint);
MUST_CHECK bool store_sorted_load(struct store *store, struct bytes object); /* false: malformed */
/* Takes a replayed record that the checkpoint's entries cover already, but its sets may not. */
void store_sorted_replay(struct store *store, const struct log_record *record);
void store_sorted_opened(struct store *store, bool damaged);

/* log_pass.c: the answer to the read with `tag`. */
void store_sorted_read(struct store *store, const struct event *event);

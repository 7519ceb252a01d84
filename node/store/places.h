/* SPDX-License-Identifier: Apache-2.0
 *
 * A record stays in the log after another has replaced it, until compaction gives its segment up.
 * Whoever has noted its *place* can read it until then. A backup's cut does so (node/CUTS.md). */
#pragma once

#include "node/store/store.h"

struct store_place {
    uint64_t position;
    uint32_t segment, offset, sizes; /* as in struct entry; `sizes` is 0 if there is no record */
};

/* Finds the place of the key's record, and makes compaction wait before it gives up that segment.
 * It waits for half a minute at most, and less if the disk is filling. Returns false if the record
 * is damaged. */
MUST_CHECK bool store_keep_place(struct store *store, const struct store_key *key,
                                 struct store_place *ret_place);
void store_release_place(struct store *store, const struct store_place *place);
uint32_t store_place_size(const struct store_place *place); /* without compression */
/* Counts the segments that compaction has given up although they had kept places. */
uint64_t store_place_losses(const struct store *store);
bool store_place_is_lost(const struct store *store, const struct store_place *place);
/* As store_read. The outcome is STORE_E_UNREADABLE if the record is no longer there. */
MUST_CHECK int store_read_place(struct store *store, const struct store_place *place, uint64_t tag,
                                struct effects *effects, struct store_record *ret_record);

/* Whether the store has a record for this key that is a register, or that damage has left without a
 * name. */
bool store_may_have_register(const struct store *store, const struct store_key *key);

/* For compaction: whether its victims must stay for now, because of such places. */
bool store_places_delay_compaction(const struct store *store);

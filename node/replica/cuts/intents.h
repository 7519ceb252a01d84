/* SPDX-License-Identifier: Apache-2.0
 *
 * Knows which of this loop's registers have an intent with a pending change, and the homes of those
 * intents. A cut needs them (node/CUTS.md).
 *
 * After a start, it searches the store for such records. They have an expiry in the index, but no
 * purge time. Few other records look like that, so the search reads all that do. It runs once, and
 * only in a store that has ever had a transaction. */
#pragma once

#include "node/replica/records.h"
#include "proto/base/map.h"

struct intents {
    struct map pending; /* struct pending_intent, by the digest of the guest's name */
    struct {
        bool begun;
        bool visited_all;  /* it has passed the end of the index */
        uint64_t position; /* where it goes on */
        unsigned reading;
        struct replica_op *ops;
    } search;
};

/* Whether this loop's store has ever had an intent or a decision. */
bool replica_knows_transactions(const struct replica *replica);
/* Call it with each record of a register that the loop stores. */
void intents_note(struct intents *intents, const struct store_record *record);
bool intents_are_known(const struct intents *intents); /* whether the search has ended */
/* Appends the homes of the chosen buckets' intents as a list of names (proto/wire/cut.h). */
void intents_list_homes(struct replica *replica, struct bytes choice, struct buffer *homes);
void intents_tick(struct replica *replica);
void intents_fini(struct intents *intents);

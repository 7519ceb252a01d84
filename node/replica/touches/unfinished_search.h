/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the registers that were unfinished when the loop started (touches.h). Their records have an
 * expiry in the index, but no purge time. Few other records look like that, so the search reads all
 * that do. It runs once, and only in a store that has ever had a transaction. */
#pragma once

#include "node/replica/records.h"

struct unfinished_search {
    bool begun;
    bool visited_all;  /* it has passed the end of the index */
    uint64_t position; /* where it goes on */
    unsigned reading;
    struct replica_op *ops;
};

/* Whether this loop's store has ever had an intent or a decision. */
bool replica_knows_transactions(const struct replica *replica);
/* Whether `replica->touches` has all unfinished registers. */
bool unfinished_search_is_done(const struct replica *replica);
void unfinished_search_tick(struct replica *replica);
void unfinished_search_fini(struct replica *replica);

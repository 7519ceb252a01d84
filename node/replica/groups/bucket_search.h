/* SPDX-License-Identifier: Apache-2.0
 *
 * Searches the store for any record or hint of the bucket whose groups are being declared
 * (ring/declaration.h). Each epoch of the declaration has a search of its own. */
#pragma once

#include "node/replica/records.h"

enum bucket_verdict { BUCKET_UNKNOWN, BUCKET_EMPTY, BUCKET_NOT_EMPTY };
enum { BUCKET_SEARCH_READS = 1024 };

struct bucket_search {
    uint64_t epoch;    /* The number of the epoch to which this search belongs. */
    uint64_t position; /* The search goes on from here. */
    bool at_end;       /* It has reached the end of the ring. */
    enum bucket_verdict verdict;
    unsigned reading; /* How many of `reads` are under way. */
    struct replica_op *reads;
};

void bucket_search_tick(struct replica *replica);
/* Returns the result of the present epoch's search. */
enum bucket_verdict bucket_search_verdict(const struct replica *replica);

/* SPDX-License-Identifier: Apache-2.0
 *
 * A set of ring positions of any size. It is filled in any order, and then asked in ascending
 * order, as a listing gives its keys. What does not fit into memory goes to a temporary file, in
 * sorted runs. */
#pragma once

#include "proto/base/bytes.h"

#include <stdio.h>

/* An empty set is all zeroes, except for `run_size`. */
struct positions {
    size_t run_size;     /* so many positions are kept in memory */
    int error;           /* errno of the temporary file, or EINVAL for a question out of order */
    struct buffer last;  /* the run that is not in the file */
    FILE *file;          /* NULL: it was not needed */
    size_t run_count;    /* in the file */
    struct run *cursors; /* one for each run in the file */
    size_t last_at;
    uint64_t asked;
};

void positions_add(struct positions *set, uint64_t position);
/* Call it after the last positions_add. The next lookup may ask for any position. */
void positions_rewind(struct positions *set);
/* Whether the set lacks this position. After an error it always returns false, so that the error
 * cannot cause a delete. */
bool positions_lack(struct positions *set, uint64_t position);
void positions_fini(struct positions *set);

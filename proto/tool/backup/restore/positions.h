/* SPDX-License-Identifier: Apache-2.0
 *
 * A set of ring positions of any size. It is filled in any order, and then asked in ascending
 * order, as a listing gives its keys. What does not fit into memory goes to a temporary file, in
 * sorted runs. */
#pragma once

#include "proto/base/bytes.h"

#include <stdio.h>

/* To make an empty set, zero it and set `run_size`. */
struct positions {
    /* How many positions are kept in memory before they are written to the file as one run. */
    size_t run_size;
    /* The errno of a failed access to the file, or EINVAL after a lookup that was out of order. */
    int error;
    struct buffer last;  /* the newest run, which is still in memory */
    FILE *file;          /* NULL until the first run is written */
    size_t run_count;    /* how many runs the file has */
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

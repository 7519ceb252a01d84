/* SPDX-License-Identifier: Apache-2.0
 *
 * What is live in a store that was opened read_only, segment by segment, so that it can be written
 * into other stores. Pure: the caller reads the files.
 *
 *     for each segment: store_copy_begin; then store_copy_next until STORE_COPY_E_END, and after
 *     STORE_COPY_E_READ read what store_scan_want says of `scan` and give it to store_scan_feed. */
#pragma once

#include "node/store/compression/codec.h"
#include "node/store/recovery/scan.h"

struct store_copy { /* private but for `scan`; all zeroes at first */
    const struct store *from;
    uint64_t segment;
    struct store_scan scan;
    struct codec codec;
};

enum store_copy_outcome { STORE_COPY_E_READ = 1, STORE_COPY_E_END };

void store_copy_begin(struct store_copy *copy, const struct store *from,
                      const struct store_segment *segment);
/* 0: *ret_record is live, its views until the next call; *ret_readable false: its object cannot be
 * read, only its key (store_put_unreadable). Removals are left out: a fresh log has nothing that
 * they would hide. */
MUST_CHECK int store_copy_next(struct store_copy *copy, struct store_record *ret_record,
                               bool *ret_readable);
void store_copy_fini(struct store_copy *copy);

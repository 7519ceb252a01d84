/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts a store when its node starts with a different number of loops. The store has one *part*
 * for each loop. All live records are copied into a new set of parts, in a directory inside
 * `store`. When the copy is synced, it replaces the original (store_switch.h). If the process dies,
 * the next start either begins again or finishes that switch. The disk needs room for a second
 * copy. Only the part that is being read has an index, so copying takes no more memory than an
 * ordinary start.
 *
 * The copy gets the store id of the first part. It has no removal records, because a fresh log has
 * nothing for them to hide. It must catch up with the other owners if any part was catching up, has
 * another store id, has lost keys or was restored from an older copy. The conversion fails if a
 * read fails, or if it finds fewer records than recovery did. */
#pragma once

#include "node/io/disk/data_dir.h"
#include "node/io/disk/store_reader.h"

struct reshard_options {
    unsigned from, to; /* the old and the new number of loops */
    uint64_t segment_bytes;
    unsigned partitions;
    const char *boot_id;
    /* The incarnation in the file `cluster`. A part that has a lower one was restored from an older
     * copy. */
    uint64_t kept_incarnation;
    struct read_meter *meter; /* owned by the caller; may be NULL */
};

enum reshard_outcome { RESHARD_E_FAILED = 1 };

/* On failure it returns RESHARD_E_FAILED, with a message in `ret_error`. */
MUST_CHECK int reshard(struct data_dir *data, const struct reshard_options *options,
                       char ret_error[static NODE_ERROR_SIZE]);

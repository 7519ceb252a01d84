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
 * read fails, or if it finds fewer records than recovery did.
 *
 * A fresh log counts its segments from 1. So a start also makes such a copy, with the same number
 * of loops, when the ids of the segments run low. */
#pragma once

#include "node/io/disk/data_dir.h"
#include "node/io/disk/store_reader.h"

/* Whether the segments need new ids. */
enum renumbering {
    RENUMBERING_NONE,
    RENUMBERING_WANTED, /* The node can go on for long without it. */
    RENUMBERING_NEEDED,
};

struct reshard_options {
    unsigned from, to; /* the old and the new number of loops */
    enum renumbering renumbering;
    uint64_t segment_bytes;
    unsigned partitions;
    const char *boot_id;
    /* The incarnation in the file `cluster`. A part that has a lower one was restored from an older
     * copy. */
    uint64_t kept_incarnation;
    struct read_meter *meter; /* owned by the caller; may be NULL */
};

static inline bool reshard_is_due(const struct reshard_options *options)
{
    return options->from != options->to || options->renumbering != RENUMBERING_NONE;
}

enum reshard_outcome {
    RESHARD_E_FAILED = 1,
    RESHARD_E_POSTPONED, /* A copy that was only wanted has failed, and the store is as it was. */
};

/* Returns 0, or an enum reshard_outcome with a message in `ret_error`. */
MUST_CHECK int reshard(struct data_dir *data, const struct reshard_options *options,
                       char ret_error[static NODE_ERROR_SIZE]);

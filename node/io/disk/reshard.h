/* SPDX-License-Identifier: Apache-2.0
 *
 * A start with another number of loops: everything that lives in the store is copied into stores
 * for that number, in a directory inside `store`. When the copy is synced it replaces the original
 * (store_switch.h). If the process dies, the next start begins again or finishes the switch. It
 * needs room for a second copy, and the time to write it. Only the part that is being read has an
 * index, so the copy takes no more memory than a start.
 *
 * The copy has the store id of the first part, and no removals: they would hide nothing in a fresh
 * log. It is catching up if a part was, or if a part has another id, has lost keys or is an older
 * copy. It is abandoned if a read fails, or if it finds less than recovery did. */
#pragma once

#include "node/io/disk/data_dir.h"
#include "node/io/disk/store_reader.h"

struct reshard_options {
    unsigned from, to; /* loops */
    uint64_t segment_bytes;
    unsigned partitions;
    const char *boot_id;
    uint64_t kept_incarnation; /* of the file `cluster`: a part with a lower one is an older copy */
    struct read_meter *meter;  /* the caller's; NULL: nobody watches */
};

enum reshard_outcome { RESHARD_E_FAILED = 1 };

/* On failure it returns RESHARD_E_FAILED, with a sentence in `ret_error`. */
MUST_CHECK int reshard(struct data_dir *data, const struct reshard_options *options,
                       char ret_error[static NODE_ERROR_SIZE]);

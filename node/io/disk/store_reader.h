/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens a stopped store read_only and synchronously, for `--check` and for a start. */
#pragma once

#include "node/io/disk/read_meter.h"
#include "node/io/disk/segments.h"
#include "node/store/recovery/copy.h"
#include "node/store/state_file.h"

/* All zeroes is closed. */
struct store_reader {
    struct read_meter *meter; /* The caller may set it before it opens the store. */
    int directory;
    struct store_segment *listed;
    unsigned count;
    struct store *store;
    int error; /* errno of the last failed read, which a retry may cure; 0: none */
};

/* `directory` stays the caller's. Returns when recovery is over; -errno: it cannot be listed, or
 * the read was abandoned. */
MUST_CHECK int store_reader_open(struct store_reader *reader, int directory,
                                 const struct store_options *options);
/* Whether the log in `directory` belongs to this store, that is, whether some file begins with a
 * chunk header that is valid for its id. */
bool store_reader_knows(int directory, uint64_t store_id);
/* Reads from one of the store's files. Returns the number of bytes, or -errno. */
MUST_CHECK ssize_t store_reader_read(struct store_reader *reader, uint64_t segment, uint64_t offset,
                                     uint64_t size, uint8_t *ret_bytes);
/* Reads what a copy has asked for with STORE_COPY_E_READ. */
void store_reader_feed(struct store_reader *reader, struct store_copy *copy);
void store_reader_fini(struct store_reader *reader);

/* False: the directory has no sound file `state`. The result points into `bytes`. */
MUST_CHECK bool store_reader_state(int directory, struct buffer *bytes,
                                   struct state_file *ret_state);

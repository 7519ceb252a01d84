/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a store that no loop has open, with blocking calls and without changing it. `shoald
 * --check` and a starting node use this. */
#pragma once

#include "node/io/disk/read_meter.h"
#include "node/io/disk/segments.h"
#include "node/store/recovery/copy.h"
#include "node/store/state_file.h"

/* A zeroed struct is a closed reader. */
struct store_reader {
    struct read_meter *meter; /* The caller may set it before it opens the store. */
    int directory;
    struct store_segment *listed;
    unsigned count;
    struct store *store;
    int error; /* the errno of the last read that failed, or 0 if none has */
};

/* Opens the store in `directory`, and recovers its index. The caller keeps ownership of that
 * descriptor. Returns 0, or -errno if the directory cannot be listed or the meter was abandoned. */
MUST_CHECK int store_reader_open(struct store_reader *reader, int directory,
                                 const struct store_options *options);
/* Returns true if the log in `directory` was written by the store with this id. That is so if some
 * file begins with a chunk header that is valid for the id. */
bool store_reader_log_has_id(int directory, uint64_t store_id);
/* Reads from one of the store's files. Returns the number of bytes, or -errno. */
MUST_CHECK ssize_t store_reader_read(struct store_reader *reader, uint64_t segment, uint64_t offset,
                                     uint64_t size, uint8_t *ret_bytes);
/* Reads the bytes that `copy` needs next. Call it when store_copy_next returns
 * STORE_COPY_E_READ. */
void store_reader_feed(struct store_reader *reader, struct store_copy *copy);
void store_reader_fini(struct store_reader *reader);

/* Reads the directory's file `state` into `bytes`, and decodes it. The result points into `bytes`.
 * Returns false if the file is missing or damaged. */
MUST_CHECK bool store_reader_state(int directory, struct buffer *bytes,
                                   struct state_file *ret_state);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the live records of a store that was opened `read_only`, segment by segment, so that they
 * can be written into other stores. This module does no I/O, so the caller reads the files.
 *
 * For each segment, call store_copy_begin, and then store_copy_next until it returns
 * STORE_COPY_E_END. Whenever it returns STORE_COPY_E_READ, read the bytes that store_scan_want
 * names for `scan`, and pass them to store_scan_feed. */
#pragma once

#include "node/store/compression/codec.h"
#include "node/store/recovery/scan.h"

struct store_copy { /* All zeroes at first. Callers may use only `scan`. */
    const struct store *from;
    uint64_t segment;
    struct store_scan scan;
    struct codec codec;
};

enum store_copy_outcome { STORE_COPY_E_READ = 1, STORE_COPY_E_END };

void store_copy_begin(struct store_copy *copy, const struct store *from,
                      const struct store_segment *segment);
/* Returns 0 and the next live record, whose views are valid until the next call. If `*ret_readable`
 * is false, only its key is known. Removals are left out, because a fresh log has nothing that they
 * would hide. */
MUST_CHECK int store_copy_next(struct store_copy *copy, struct store_record *ret_record,
                               bool *ret_readable);
void store_copy_fini(struct store_copy *copy);

/* A new log that takes the records. Each key comes only once, so it needs no index, and its memory
 * does not grow with the keys. */
struct store_fresh_log;

struct store_fresh_log *store_fresh_log_new(uint64_t store_id, uint64_t segment_bytes);
/* Appends a record that store_copy_next has returned. Returns how many bytes wait to be written. */
uint64_t store_fresh_log_append(struct store_fresh_log *log, const struct store_record *record,
                                bool readable);
/* Emits the appended records as writes. If there are none, it emits one last chunk, which states
 * that the whole log is synced. The caller carries the writes out, syncs them, and then calls
 * store_fresh_log_synced. */
void store_fresh_log_emit(struct store_fresh_log *log, struct effects *effects);
void store_fresh_log_synced(struct store_fresh_log *log);
struct store_log_end store_fresh_log_end(const struct store_fresh_log *log);
void store_fresh_log_free(struct store_fresh_log *log);

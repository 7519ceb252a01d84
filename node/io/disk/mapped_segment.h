/* SPDX-License-Identifier: Apache-2.0
 *
 * A memory-mapped segment. Bytes that are in the page cache are read without a system call, which
 * is most of the cost of a small read.
 *
 * A page counts as resident once a read or write has found it there. The kernel may evict it, so
 * the caller forgets all pages after a major fault. If the file is unreadable or was truncated, the
 * read fails and the process goes on. */
#pragma once

#include "proto/base/bytes.h"

/* The record of a 64 KiB value fits. Larger reads are copied by the system as cheaply. */
enum { MAPPED_READ_MAX = 72 << 10 };

/* All zeroes is valid, and has no resident pages. Fields are private. */
struct mapped_segment {
    const uint8_t *data;
    uint64_t size;
    uint64_t *known; /* a bit for each page */
};

/* Installs the handler for unreadable pages. Call it before the first mapped_segment_read of the
 * process. */
void mapped_segment_start(void);

/* Maps the first `size` bytes of a file, which may be shorter. If that fails, every
 * mapped_segment_read returns false. */
void mapped_segment_open(struct mapped_segment *mapped, int fd, uint64_t size);
/* Notes that these bytes are in the page cache now. */
void mapped_segment_note(struct mapped_segment *mapped, uint64_t offset, uint64_t size);
/* Prefetches bytes that will soon be read into the processor's cache. */
void mapped_segment_expect(const struct mapped_segment *mapped, uint64_t offset, uint64_t size);
/* Copies bytes out. Returns false if some are not known to be resident, or are unreadable. */
MUST_CHECK bool mapped_segment_read(const struct mapped_segment *mapped, uint64_t offset,
                                    uint64_t size, uint8_t *into);
void mapped_segment_forget(struct mapped_segment *mapped); /* no page counts as resident any more */
/* The slow part of mapped_segment_close, which must follow. */
void mapped_segment_unmap(struct mapped_segment *mapped);
void mapped_segment_close(struct mapped_segment *mapped);

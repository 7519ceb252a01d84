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

/* All zeroes is one through which nothing is known. Fields are private. */
struct mapped_segment {
    const uint8_t *data;
    uint64_t size;
    uint64_t *known; /* a bit for each page */
};

/* Once per process, before the first mapped_segment_read: what to do when a page cannot be had. */
void mapped_segment_start(void);

/* The first `size` bytes of a file, which may be shorter. Where it cannot be mapped, nothing will
 * be known. */
void mapped_segment_open(struct mapped_segment *mapped, int fd, uint64_t size);
/* These bytes are in memory now. */
void mapped_segment_note(struct mapped_segment *mapped, uint64_t offset, uint64_t size);
/* These bytes are read soon: fetches them from memory meanwhile. */
void mapped_segment_expect(const struct mapped_segment *mapped, uint64_t offset, uint64_t size);
/* Copies bytes out; false: some are not known to be in memory, or cannot be had. */
MUST_CHECK bool mapped_segment_read(const struct mapped_segment *mapped, uint64_t offset,
                                    uint64_t size, uint8_t *into);
void mapped_segment_forget(struct mapped_segment *mapped); /* what was noted */
/* The slow part of mapped_segment_close, which must follow. */
void mapped_segment_unmap(struct mapped_segment *mapped);
void mapped_segment_close(struct mapped_segment *mapped);

/* SPDX-License-Identifier: Apache-2.0
 *
 * A memory-mapped segment. Bytes that are in the page cache are read without a system call, which
 * is most of the cost of a small read.
 *
 * A page counts as resident once a read or write has found it in the page cache. The kernel may
 * evict it, so the caller forgets all pages after a major fault. If the file is unreadable or was
 * truncated, the read fails and the process goes on. */
#pragma once

#include "proto/base/bytes.h"

/* The largest read that uses the mapping. It fits the record of a 64 KiB value. For larger reads a
 * system call is just as cheap. */
enum { MAPPED_READ_MAX = 72 << 10 };

/* A zeroed struct is valid, and has no resident pages. The fields are private. */
struct mapped_segment {
    const uint8_t *data;
    uint64_t size;
    uint64_t *known; /* a bitmap of the pages that count as resident */
    bool knows_some; /* `known` may have bits that are set */
};

/* Installs the handler for SIGBUS, which an unreadable page causes. Call it before the first
 * mapped_segment_read of the process. */
void mapped_segment_start(void);

/* Limits the segments that the whole process has mapped at a time. Call it before threads start. */
void mapped_segment_limit(uint64_t count_max);

/* Maps the first `size` bytes of a file, which may be shorter. If that fails or would pass the
 * limit, every mapped_segment_read returns false. */
void mapped_segment_open(struct mapped_segment *mapped, int fd, uint64_t size);
/* Notes that these bytes are in the page cache now. */
void mapped_segment_mark_resident(struct mapped_segment *mapped, uint64_t offset, uint64_t size);
/* Prefetches bytes that will soon be read into the processor's cache. */
void mapped_segment_prefetch(const struct mapped_segment *mapped, uint64_t offset, uint64_t size);
/* Copies bytes from the mapping to `into`. Returns false if some of them are not known to be
 * resident, or cannot be read. */
MUST_CHECK bool mapped_segment_read(const struct mapped_segment *mapped, uint64_t offset,
                                    uint64_t size, uint8_t *into);
/* Marks all pages as no longer resident. */
void mapped_segment_forget(struct mapped_segment *mapped);
/* Unmaps the file. This is the slow part of closing, so a helper thread may do it. The caller must
 * still call mapped_segment_close afterwards. */
void mapped_segment_unmap(struct mapped_segment *mapped);
void mapped_segment_close(struct mapped_segment *mapped);

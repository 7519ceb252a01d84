/* SPDX-License-Identifier: Apache-2.0
 *
 * Memory that does not fail. Callers budget first (an outcome `..._E_QUOTA` where a limit is
 * passed); after that an allocation that the system refuses ends the process, which a leaderless
 * store survives. The only file that calls malloc. */
#pragma once

#include "proto/base/base.h"

/* `size` bytes, zeroed. Never NULL, not even for 0. The caller frees it with mem_free. */
void *mem_alloc(size_t size) __attribute__((returns_nonnull, malloc));

/* Resizes a block to `count` elements of `size` bytes. It keeps the old content, and does not
 * initialise the rest. If `pointer` is NULL it allocates a new block, and one of several megabytes
 * gets huge pages where the system has them. */
void *mem_resize(void *pointer, size_t count, size_t size) __attribute__((returns_nonnull));

/* Zeroed pages, aligned to 2 MiB, which the system may back with huge ones. The caller frees them
 * with mem_pages_free, which takes the same size. */
enum { MEM_PAGES_ALIGNMENT = 2 << 20 };
void *mem_pages(size_t size) __attribute__((returns_nonnull, malloc));
void mem_pages_free(void *pages, size_t size);

/* Whether the system would give so much now. For callers that can still refuse their work. */
MUST_CHECK bool mem_available(size_t size);

/* Ends the process after the system has refused `size` bytes. The default prints nothing, because a
 * library must not write to its user's streams. A program may define its own version that prints a
 * message. */
[[noreturn]] void mem_refused(size_t size);

/* Starts to bring these bytes into the processor's cache. `data` may be NULL. */
static inline void mem_prefetch(const void *data, size_t size)
{
    for (size_t at = 0; data && at < size + 63; at += 64)
        __builtin_prefetch((const uint8_t *)data + MIN(at, size - 1));
}

/* A copy of `size` bytes at `data`; `data` may be NULL when `size` is 0. */
void *mem_copy(const void *data, size_t size) __attribute__((returns_nonnull, malloc));

/* A copy of a string, with its terminator. */
char *mem_string(const char *string) __attribute__((returns_nonnull, malloc));

/* `pointer` may be NULL. */
void mem_free(void *pointer);

/* As mem_free, for megabytes that are not needed again soon: their pages return to the system. */
void mem_release(void *pointer);

/* Returns the heap's free pages to the system. That can take milliseconds. */
void mem_trim(void);

/* From now on freed blocks of `block_size` or more return to the system at once, and so does free
 * memory at the end of a heap beyond `end_size`. That costs time when they are needed again. */
void mem_keep_little(size_t block_size, size_t end_size);

/* For CLEANUP on any pointer that mem_free frees: `CLEANUP(mem_freep) uint8_t *data = ...`. */
void mem_freep(void *pointer_to_pointer);

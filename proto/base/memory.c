/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/memory.h"

#include <limits.h>
#include <malloc.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

enum { PAGE_SIZE_MAX = 64 << 10 };

__attribute__((weak)) void mem_refused(size_t)
{
    abort();
}

bool mem_available(size_t size)
{
    /* Volatile, so that the compiler does not see through the pair and drop it. */
    void *volatile pointer = malloc(size);
    const bool given = pointer != NULL;

    free(pointer);
    return given;
}

static void *must(void *pointer, size_t size)
{
    if (!pointer)
        mem_refused(size);
    return pointer;
}

void *mem_alloc(size_t size)
{
    return must(calloc(1, size ? size : 1), size);
}

/* Rounds `size` up to a multiple of the largest common page size. The excess takes no memory,
 * because it is never touched. */
static size_t whole_pages(size_t size)
{
    return (size + PAGE_SIZE_MAX - 1) & ~(size_t)(PAGE_SIZE_MAX - 1);
}

/* Asks the kernel to back a large block with huge pages, which saves page faults when the block is
 * first written. */
static void prepare(void *data, size_t size)
{
    const uintptr_t begin = (uintptr_t)data, rest = -begin % MEM_PAGES_ALIGNMENT;

    /* On a system without huge pages, madvise fails and does no harm. */
    if (size >= rest + MEM_PAGES_ALIGNMENT)
        (void)madvise((uint8_t *)data + rest, (size - rest) & ~(size_t)(MEM_PAGES_ALIGNMENT - 1),
                      MADV_HUGEPAGE);
}

void *mem_pages(size_t size)
{
    const size_t whole = whole_pages(size);
    uint8_t *mapped = mmap(NULL, whole + MEM_PAGES_ALIGNMENT, PROT_READ | PROT_WRITE,
                           MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    size_t before;

    (void)must(mapped == MAP_FAILED ? NULL : mapped, size);
    before = -(uintptr_t)mapped % MEM_PAGES_ALIGNMENT;
    if (before > 0)
        (void)munmap(mapped, before);
    mapped += before;
    (void)munmap(mapped + whole, MEM_PAGES_ALIGNMENT - before);
    prepare(mapped, whole);
    return mapped;
}

void mem_pages_free(void *pages, size_t size)
{
    (void)munmap(pages, whole_pages(size));
}

void *mem_resize(void *pointer, size_t count, size_t size)
{
    void *resized = reallocarray(pointer, count ? count : 1, size ? size : 1);

    (void)must(resized, count * size);
    prepare(resized, count * size);
    return resized;
}

void *mem_copy(const void *data, size_t size)
{
    void *copy = must(malloc(size ? size : 1), size);

    if (size)
        memcpy(copy, data, size);
    return copy;
}

char *mem_string(const char *string)
{
    return mem_copy(string, strlen(string) + 1);
}

void mem_free(void *pointer)
{
    free(pointer);
}

void mem_freep(void *pointer_to_pointer)
{
    mem_free(*(void **)pointer_to_pointer);
}

/* Once glibc has freed a block with a mapping of its own, it serves that size from the heap, and
 * keeps twice as much unused. Shrinking the block first avoids that. */
void mem_release(void *pointer)
{
    void *volatile shrunk = mem_resize(pointer, 1, 1); /* the compiler must not drop this */

    free(shrunk);
}

void mem_trim(void)
{
#ifdef __GLIBC__
    (void)malloc_trim(0);
#endif
}

void mem_keep_little(size_t block_size, size_t end_size)
{
#ifdef __GLIBC__
    (void)mallopt(M_MMAP_THRESHOLD, (int)MIN(block_size, INT_MAX));
    (void)mallopt(M_TRIM_THRESHOLD, (int)MIN(end_size, INT_MAX));
#else
    (void)block_size;
    (void)end_size;
#endif
}

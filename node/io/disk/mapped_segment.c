/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/mapped_segment.h"

#include "proto/base/memory.h"

#include <setjmp.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>

enum {
    PAGE_BITS = 12,
    WORD_BITS = 64,
    LINE_SIZE = 64,
    FETCH_MAX = 512, /* beyond this, the processor prefetches by itself */
};

static thread_local sigjmp_buf unreadable;
static thread_local volatile sig_atomic_t reading;
static _Atomic uint64_t mapped_count;
static uint64_t mapped_max = UINT64_MAX;

/* The kernel sends SIGBUS when it cannot read a mapped page. */
static void on_bus_error(int number)
{
    if (reading)
        siglongjmp(unreadable, 1);
    /* Another access has caused it. It will fault again, and end the process. */
    (void)signal(number, SIG_DFL);
}

void mapped_segment_start(void)
{
    struct sigaction action = {.sa_handler = on_bus_error, .sa_flags = SA_NODEFER};
    int r = sigemptyset(&action.sa_mask);

    r |= sigaction(SIGBUS, &action, NULL);
    assert(r == 0);
}

static uint64_t word_count(uint64_t size)
{
    return (size >> PAGE_BITS) / WORD_BITS + 1;
}

void mapped_segment_limit(uint64_t count_max)
{
    mapped_max = count_max;
}

void mapped_segment_open(struct mapped_segment *mapped, int fd, uint64_t size)
{
    const bool allowed = mapped_count++ < mapped_max;
    void *data = allowed && size ? mmap(NULL, size, PROT_READ, MAP_SHARED, fd, 0) : MAP_FAILED;

    *mapped = (struct mapped_segment){0};
    if (data == MAP_FAILED) {
        mapped_count--;
        return;
    }
    *mapped = (struct mapped_segment){
        .data = data, .size = size, .known = mem_alloc(word_count(size) * sizeof(uint64_t))};
}

static bool within(const struct mapped_segment *mapped, uint64_t offset, uint64_t size)
{
    return size > 0 && size <= MAPPED_READ_MAX && offset <= mapped->size &&
           size <= mapped->size - offset;
}

void mapped_segment_mark_resident(struct mapped_segment *mapped, uint64_t offset, uint64_t size)
{
    if (offset > mapped->size)
        return;
    size = MIN(size, mapped->size - offset);
    if (size == 0)
        return;
    mapped->knows_some = true;
    for (uint64_t page = offset >> PAGE_BITS; page <= (offset + size - 1) >> PAGE_BITS; page++)
        mapped->known[page / WORD_BITS] |= UINT64_C(1) << page % WORD_BITS;
}

static bool is_known(const struct mapped_segment *mapped, uint64_t offset, uint64_t size)
{
    for (uint64_t page = offset >> PAGE_BITS; page <= (offset + size - 1) >> PAGE_BITS; page++) {
        if (!(mapped->known[page / WORD_BITS] >> page % WORD_BITS & 1))
            return false;
    }
    return true;
}

void mapped_segment_prefetch(const struct mapped_segment *mapped, uint64_t offset, uint64_t size)
{
    if (!within(mapped, offset, size))
        return;
    size = MIN(size, FETCH_MAX);
    for (uint64_t at = offset & ~(uint64_t)(LINE_SIZE - 1); at < offset + size; at += LINE_SIZE)
        __builtin_prefetch(mapped->data + at);
}

bool mapped_segment_read(const struct mapped_segment *mapped, uint64_t offset, uint64_t size,
                         uint8_t *into)
{
    if (!within(mapped, offset, size) || !is_known(mapped, offset, size))
        return false;
    if (sigsetjmp(unreadable, 0) != 0) {
        reading = 0;
        return false;
    }
    reading = 1;
    memcpy(into, mapped->data + offset, size);
    reading = 0;
    return true;
}

void mapped_segment_forget(struct mapped_segment *mapped)
{
    if (mapped->knows_some)
        memset(mapped->known, 0, word_count(mapped->size) * sizeof(uint64_t));
    mapped->knows_some = false;
}

void mapped_segment_unmap(struct mapped_segment *mapped)
{
    if (!mapped->data)
        return;
    (void)munmap((void *)TAKE(mapped->data), mapped->size);
    mapped_count--;
}

void mapped_segment_close(struct mapped_segment *mapped)
{
    mapped_segment_unmap(mapped);
    mem_free(mapped->known);
    *mapped = (struct mapped_segment){0};
}

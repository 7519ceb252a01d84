/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/mapped_segment.h"

#include "proto/memory.h"

#include <setjmp.h>
#include <signal.h>
#include <sys/mman.h>

enum {
    PAGE_BITS = 12,
    WORD_BITS = 64,
    LINE_SIZE = 64,
    FETCH_MAX = 512, /* then the processor goes on by itself */
};

static _Thread_local sigjmp_buf unreadable;
static _Thread_local volatile sig_atomic_t reading;

/* The kernel's word for a page that it cannot bring. */
static void on_bus_error(int number)
{
    if (reading)
        siglongjmp(unreadable, 1);
    (void)signal(number, SIG_DFL); /* not ours: it comes again */
}

void window_start(void)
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

void window_open(struct window *window, int fd, uint64_t size)
{
    void *data = size ? mmap(NULL, size, PROT_READ, MAP_SHARED, fd, 0) : MAP_FAILED;

    *window = (struct window){0};
    if (data == MAP_FAILED)
        return;
    *window = (struct window){
        .data = data, .size = size, .known = mem_alloc(word_count(size) * sizeof(uint64_t))};
}

static bool within(const struct window *window, uint64_t offset, uint64_t size)
{
    return size > 0 && size <= WINDOW_READ_MAX && offset <= window->size &&
           size <= window->size - offset;
}

void window_note(struct window *window, uint64_t offset, uint64_t size)
{
    if (offset > window->size)
        return;
    size = MIN(size, window->size - offset);
    if (size == 0)
        return;
    for (uint64_t page = offset >> PAGE_BITS; page <= (offset + size - 1) >> PAGE_BITS; page++)
        window->known[page / WORD_BITS] |= UINT64_C(1) << page % WORD_BITS;
}

static bool is_known(const struct window *window, uint64_t offset, uint64_t size)
{
    for (uint64_t page = offset >> PAGE_BITS; page <= (offset + size - 1) >> PAGE_BITS; page++) {
        if (!(window->known[page / WORD_BITS] >> page % WORD_BITS & 1))
            return false;
    }
    return true;
}

void window_expect(const struct window *window, uint64_t offset, uint64_t size)
{
    if (!within(window, offset, size))
        return;
    size = MIN(size, (uint64_t)FETCH_MAX);
    for (uint64_t at = offset & ~(uint64_t)(LINE_SIZE - 1); at < offset + size; at += LINE_SIZE)
        __builtin_prefetch(window->data + at);
}

bool window_read(const struct window *window, uint64_t offset, uint64_t size, uint8_t *into)
{
    if (!within(window, offset, size) || !is_known(window, offset, size))
        return false;
    if (sigsetjmp(unreadable, 0) != 0) {
        reading = 0;
        return false;
    }
    reading = 1;
    memcpy(into, window->data + offset, size);
    reading = 0;
    return true;
}

void window_forget(struct window *window)
{
    if (window->known)
        memset(window->known, 0, word_count(window->size) * sizeof(uint64_t));
}

void window_close(struct window *window)
{
    if (window->data)
        (void)munmap((void *)window->data, window->size);
    mem_free(window->known);
    *window = (struct window){0};
}

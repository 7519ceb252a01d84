/* SPDX-License-Identifier: Apache-2.0
 *
 * An allocator within one block of memory. All its state lies at the start of that block, so a copy
 * of the used part is a snapshot of everything that Lua knows. It calls no allocator of the system,
 * so the watchdog may interrupt it.
 *
 * Lua tells the size of each block that it frees, so blocks need no headers. Small free blocks are
 * kept in one list for each size. Large ones are kept in the order of their addresses and merged
 * with their neighbours, so that a string that keeps growing can use the same memory again. */
#include "proto/base/memory.h"
#include "proto/gateway/redis/script/private.h"

enum { GRAIN = 16, SMALL_SIZE_MAX = 512 };

struct hole {
    struct hole *next;
    size_t size;
};
static_assert(sizeof(struct hole) <= GRAIN, "every free block can describe itself");

struct script_heap {
    uint8_t *top, *end; /* nothing from `top` on is in use */
    struct hole *small[SMALL_SIZE_MAX / GRAIN + 1];
    struct hole *large;
};

static size_t in_grains(size_t size)
{
    return (size + GRAIN - 1) / GRAIN * GRAIN;
}

struct script_heap *script_heap_new(size_t size)
{
    struct script_heap *heap = mem_alloc(size);

    heap->top = (uint8_t *)heap + in_grains(sizeof(*heap));
    heap->end = (uint8_t *)heap + size;
    return heap;
}

struct bytes script_heap_used(const struct script_heap *heap)
{
    return bytes_of(heap, (size_t)(heap->top - (const uint8_t *)heap));
}

static uint8_t *end_of(struct hole *hole)
{
    return (uint8_t *)hole + hole->size;
}

static void give_back_large(struct script_heap *heap, struct hole *hole)
{
    struct hole **link = &heap->large;

    while (*link && end_of(*link) < (uint8_t *)hole)
        link = &(*link)->next;
    if (*link && end_of(*link) == (uint8_t *)hole) {
        (*link)->size += hole->size;
        hole = *link;
    } else {
        hole->next = *link;
        *link = hole;
    }
    if (hole->next && end_of(hole) == (uint8_t *)hole->next) {
        hole->size += hole->next->size;
        hole->next = hole->next->next;
    }
    if (end_of(hole) == heap->top) {
        heap->top = (uint8_t *)hole;
        *link = NULL;
    }
}

static void give_back(struct script_heap *heap, void *block, size_t size)
{
    struct hole *hole = block;

    if (size == 0)
        return;
    hole->size = size;
    if (size > SMALL_SIZE_MAX) {
        give_back_large(heap, hole);
        return;
    }
    hole->next = heap->small[size / GRAIN];
    heap->small[size / GRAIN] = hole;
}

static void *take(struct script_heap *heap, size_t size)
{
    struct hole **link = &heap->large, *hole;

    if (size <= SMALL_SIZE_MAX && heap->small[size / GRAIN])
        link = &heap->small[size / GRAIN];
    while (*link && (*link)->size < size)
        link = &(*link)->next;
    hole = *link;
    if (hole && hole->size > size) {
        *link = (struct hole *)((uint8_t *)hole + size);
        **link = (struct hole){.next = hole->next, .size = hole->size - size};
    } else if (hole) {
        *link = hole->next;
    } else if (size <= (size_t)(heap->end - heap->top)) {
        hole = (struct hole *)heap->top;
        heap->top += size;
    }
    return hole;
}

void *script_heap_resize(struct script_heap *heap, void *block, size_t size, size_t new_size)
{
    void *moved;

    if (new_size > (size_t)(heap->end - (uint8_t *)heap))
        return NULL;
    size = in_grains(size);
    new_size = in_grains(new_size);
    if (new_size <= size) {
        if (new_size < size)
            give_back(heap, (uint8_t *)block + new_size, size - new_size);
        return new_size > 0 ? block : NULL;
    }
    moved = take(heap, new_size);
    if (moved && size > 0) {
        memcpy(moved, block, size);
        give_back(heap, block, size);
    }
    return moved;
}

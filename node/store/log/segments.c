/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/log/segments.h"

#include "proto/base/memory.h"

void store_segments_fini(struct store_segments *segments)
{
    mem_free(segments->at);
    *segments = (struct store_segments){0};
}

struct segment *store_segments_find(const struct store_segments *segments, uint64_t id)
{
    const unsigned at = LOWER_BOUND(i, segments->count, segments->at[i].id < id);

    return at < segments->count && segments->at[at].id == id ? &segments->at[at] : NULL;
}

struct segment *store_segments_add(struct store_segments *segments, uint64_t id, uint64_t size)
{
    if (segments->count)
        assert(segments->at[segments->count - 1].id < id);
    if (segments->count == segments->capacity) {
        segments->capacity = MAX(16U, segments->capacity * 2);
        segments->at = mem_resize(segments->at, segments->capacity, sizeof(*segments->at));
    }
    segments->at[segments->count] = (struct segment){.id = id, .size = size, .end = size};
    segments->size += size;
    return &segments->at[segments->count++];
}

void store_segments_remove(struct store_segments *segments, uint64_t id)
{
    struct segment *segment = store_segments_find(segments, id);
    size_t index;

    assert(segment != NULL);
    segments->live -= segment->live;
    segments->size -= segment->size;
    segments->saved -= segment->saved;
    index = (size_t)(segment - segments->at);
    segments->count--;
    memmove(segment, segment + 1, (segments->count - index) * sizeof(*segment));
}

struct segment *store_segments_count_live(struct store_segments *segments, uint64_t id,
                                          uint64_t size)
{
    struct segment *segment = store_segments_find(segments, id);

    assert(segment != NULL);
    segment->live += size;
    segments->live += size;
    return segment;
}

struct segment *store_segments_count_dead(struct store_segments *segments, uint64_t id,
                                          uint64_t size)
{
    struct segment *segment = store_segments_find(segments, id);

    assert(segment != NULL);
    assert(segment->live >= size);
    segment->live -= size;
    segments->live -= size;
    return segment;
}

void store_segments_grow(struct store_segments *segments, struct segment *segment, uint64_t size)
{
    assert(size >= segment->size);
    segments->size += size - segment->size;
    segment->size = size;
    segment->end = size;
}

void store_segments_encode(const struct store_segments *segments, struct buffer *buffer)
{
    for (unsigned i = 0; i < segments->count; i++) {
        buffer_append_u64(buffer, segments->at[i].id);
        buffer_append_u32(buffer, (uint32_t)segments->at[i].end);
        buffer_append_u32(buffer, (uint32_t)segments->at[i].loose);
    }
}

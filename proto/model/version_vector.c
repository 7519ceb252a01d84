/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/version_vector.h"

#include "proto/base/memory.h"

enum { CAPACITY_MIN = 4 }; /* An object with three owners rarely has more actors. */

int actor_compare(struct actor a, struct actor b)
{
    if (a.run != b.run)
        return a.run < b.run ? -1 : 1;
    if (a.e != b.e)
        return a.e < b.e ? -1 : 1;
    return 0;
}

int dot_compare(struct dot a, struct dot b)
{
    int order = actor_compare(a.actor, b.actor);

    if (order != 0)
        return order;
    if (a.counter == b.counter)
        return 0;
    return a.counter < b.counter ? -1 : 1;
}

void version_vector_fini(struct version_vector *clock)
{
    mem_free(clock->at);
    *clock = (struct version_vector){0};
}

static void version_vector_reserve(struct version_vector *clock, unsigned count)
{
    if (count <= clock->capacity)
        return;
    count = MAX(count, CAPACITY_MIN);
    clock->at = mem_resize(clock->at, count, sizeof(*clock->at));
    clock->capacity = count;
}

void version_vector_copy(struct version_vector *clock, const struct version_vector *other)
{
    if (clock == other)
        return;
    version_vector_reserve(clock, other->count);
    if (other->count)
        memcpy(clock->at, other->at, other->count * sizeof(*other->at));
    clock->count = other->count;
}

static unsigned version_vector_find(const struct version_vector *clock, struct actor actor)
{
    return LOWER_BOUND(i, clock->count, actor_compare(clock->at[i].actor, actor) < 0);
}

static bool version_vector_has(const struct version_vector *clock, unsigned index,
                               struct actor actor)
{
    return index < clock->count && actor_compare(clock->at[index].actor, actor) == 0;
}

uint64_t version_vector_counter(const struct version_vector *clock, struct actor actor)
{
    unsigned index = version_vector_find(clock, actor);

    return version_vector_has(clock, index, actor) ? clock->at[index].counter : 0;
}

bool version_vector_covers(const struct version_vector *clock, struct dot dot)
{
    assert(dot.counter > 0);
    return dot.counter <= version_vector_counter(clock, dot.actor);
}

bool version_vector_descends(const struct version_vector *clock, const struct version_vector *other)
{
    unsigned at = 0;

    for (unsigned i = 0; i < other->count; i++) {
        while (at < clock->count && actor_compare(clock->at[at].actor, other->at[i].actor) < 0)
            at++;
        if (!version_vector_has(clock, at, other->at[i].actor))
            return false;
        if (clock->at[at].counter < other->at[i].counter)
            return false;
    }
    return true;
}

void version_vector_add(struct version_vector *clock, struct dot dot)
{
    unsigned index = version_vector_find(clock, dot.actor);

    assert(dot.actor.e > 0);
    assert(dot.counter > 0);
    if (version_vector_has(clock, index, dot.actor)) {
        clock->at[index].counter = MAX(clock->at[index].counter, dot.counter);
        return;
    }
    version_vector_reserve(clock, clock->count + 1);
    memmove(clock->at + index + 1, clock->at + index, (clock->count - index) * sizeof(*clock->at));
    clock->at[index] = dot;
    clock->count++;
}

/* Raises the counters of the actors that both have. Returns how many actors only `other` has. */
static unsigned version_vector_raise(struct version_vector *clock,
                                     const struct version_vector *other)
{
    unsigned at = 0;
    unsigned missing = 0;

    for (unsigned i = 0; i < other->count; i++) {
        while (at < clock->count && actor_compare(clock->at[at].actor, other->at[i].actor) < 0)
            at++;
        if (version_vector_has(clock, at, other->at[i].actor))
            clock->at[at].counter = MAX(clock->at[at].counter, other->at[i].counter);
        else
            missing++;
    }
    return missing;
}

void version_vector_join(struct version_vector *clock, const struct version_vector *other)
{
    unsigned missing = version_vector_raise(clock, other);
    unsigned mine = clock->count;
    unsigned theirs = other->count;
    unsigned to = mine + missing;

    if (missing == 0)
        return;
    version_vector_reserve(clock, to);
    clock->count = to;

    /* The merge runs from the back, so that it needs no second array. Once all entries of `other`
     * are placed, our remaining ones are already where they belong. */
    while (theirs > 0) {
        const struct dot *entry = &other->at[theirs - 1];
        int order = mine == 0 ? -1 : actor_compare(clock->at[mine - 1].actor, entry->actor);

        clock->at[--to] = order < 0 ? *entry : clock->at[--mine];
        theirs -= order <= 0;
    }
    assert(to == mine);
}

void version_vector_drop_marks(struct version_vector *clock)
{
    unsigned kept = 0;

    for (unsigned i = 0; i < clock->count; i++) {
        if (!actor_is_mark(clock->at[i].actor))
            clock->at[kept++] = clock->at[i];
    }
    clock->count = kept;
}

void version_vector_encode(const struct version_vector *clock, struct buffer *buffer)
{
    const struct dot *dots = clock->at;
    const unsigned count = clock->count;
    uint8_t *at;

    assert(count <= VERSION_VECTOR_ENTRIES_MAX);
    buffer_reserve(buffer, 2 + count * (size_t)DOT_SIZE);
    at = buffer->data + buffer->size;
    buffer->size += 2 + count * (size_t)DOT_SIZE;
    *at++ = (uint8_t)count;
    *at++ = (uint8_t)(count >> 8);
    for (unsigned i = 0; i < count; i++, at += DOT_SIZE) {
        bytes_store64(at, dots[i].actor.run);
        bytes_store64(at + 8, dots[i].actor.e); /* The counter overwrites the upper half. */
        bytes_store64(at + 12, dots[i].counter);
    }
}

static bool version_vector_read(struct version_vector *clock, struct reader *reader)
{
    const unsigned count = reader_u16(reader);
    const uint8_t *at = reader_bytes(reader, count * (size_t)DOT_SIZE).data;

    if (reader->failed || count > VERSION_VECTOR_ENTRIES_MAX)
        return false;
    version_vector_reserve(clock, count);
    for (unsigned i = 0; i < count; i++, at += DOT_SIZE) {
        struct dot *dot = &clock->at[i];

        dot->actor.run = bytes_load64(at);
        dot->actor.e = bytes_load32(at + 8);
        dot->counter = bytes_load64(at + 12);
        if (dot->actor.e == 0 || dot->counter == 0 || dot->counter > VERSION_VECTOR_COUNTER_MAX)
            return false;
        if (i > 0 && actor_compare(clock->at[i - 1].actor, dot->actor) >= 0)
            return false;
    }
    clock->count = count;
    return true;
}

bool version_vector_decode(struct version_vector *clock, struct reader *reader)
{
    clock->count = 0;
    if (version_vector_read(clock, reader))
        return true;
    version_vector_fini(clock);
    return false;
}

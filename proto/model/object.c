/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/object.h"

#include "proto/base/memory.h"
#include "proto/model/object_private.h"
#include "proto/model/trimming.h"
#include "proto/model/typed.h"

enum { KEPT_MAX = 64 }; /* object_clear keeps arrays up to this capacity */

static struct id_set marked_of(struct context *context)
{
    return (struct id_set){&context->marked, &context->marked_count, &context->marked_capacity};
}

static struct ids marked_ids(const struct context *context)
{
    return (struct ids){context->marked, context->marked_count};
}

static bool request_id_equal(const struct request_id *a, const struct request_id *b)
{
    return request_id_compare(a, b) == 0;
}

/* Whether the version's request id is among `ids`, the ids of replaced writes. */
static bool version_dead(const struct version *version, struct ids ids)
{
    return ids.count > 0 &&
           (ids_have(ids, &version->request_id) ||
            ((version->flags & VERSION_NAMED) && ids_have_trace(ids, &version->request_id)));
}

void object_fini(struct object *object)
{
    version_vector_fini(&object->clock);
    mem_free(object->versions);
    mem_free(object->dead);
    *object = (struct object){0};
}

void object_clear(struct object *object)
{
    unsigned largest =
        MAX(MAX(object->version_capacity, object->dead_capacity), object->clock.capacity);

    if (largest > KEPT_MAX)
        object_fini(object);
    object->version_count = object->dead_count = object->clock.count = 0;
    object->typed = object->has_lifetime = false;
}

bool object_empty(const struct object *object)
{
    return object->clock.count == 0;
}

/* As version_vector_covers, but faster for ascending dots. `*cursor` must start at 0. */
static bool covers_next(const struct version_vector *clock, unsigned *cursor, struct dot dot)
{
    while (*cursor < clock->count && actor_compare(clock->at[*cursor].actor, dot.actor) < 0)
        (*cursor)++;
    return *cursor < clock->count && actor_compare(clock->at[*cursor].actor, dot.actor) == 0 &&
           dot.counter <= clock->at[*cursor].counter;
}

void object_check(const struct object *object)
{
    unsigned cursor = 0;

    assert(object->clock.count > 0 || (object->version_count == 0 && object->dead_count == 0));
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        if (i > 0 && actor_equal(version[-1].dot.actor, version->dot.actor)) {
            assert(version[-1].dot.counter < version->dot.counter);
            assert(version->dot.counter <= object->clock.at[cursor].counter);
        } else {
            assert(covers_next(&object->clock, &cursor, version->dot));
            assert(i == 0 || dot_compare(version[-1].dot, version->dot) < 0);
        }
        assert(object->dead_count == 0 || !ids_have(dead_ids(object), &version->request_id));
    }
    assert(object->dead_count <= OBJECT_DEAD_IDS_MAX);
    for (unsigned i = 1; i < object->dead_count; i++)
        assert(request_id_compare(&object->dead[i - 1], &object->dead[i]) < 0);
}

bool object_within_limits(const struct object *object)
{
    return object->clock.count <= VERSION_VECTOR_ENTRIES_MAX &&
           (object->version_count <= OBJECT_VERSIONS_MAX ||
            (object->typed && object->version_count <= OBJECT_ITEMS_MAX));
}

static void versions_reserve(struct object *object, unsigned count)
{
    if (count <= object->version_capacity)
        return;
    object->versions = mem_resize(object->versions, count, sizeof(*object->versions));
    object->version_capacity = count;
}

void object_apply_dead(struct object *object)
{
    unsigned kept = 0;

    for (unsigned i = 0; object->dead_count > 0 && i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        if (!version_dead(version, dead_ids(object)))
            object->versions[kept++] = *version;
    }
    if (object->dead_count > 0)
        object->version_count = kept;
    id_set_cut(dead_of(object), REQUEST_TRACES_MAX);
}

/* Whether joining `other` would leave `object` as it is. */
static bool object_covers(const struct object *object, const struct object *other)
{
    unsigned cursor = 0;
    unsigned j = 0;

    if (!version_vector_descends(&object->clock, &other->clock))
        return false;
    if (!ids_cover(dead_ids(object), dead_ids(other)))
        return false;
    for (unsigned i = 0; i < object->version_count; i++) {
        struct dot dot = object->versions[i].dot;

        if (version_dead(&object->versions[i], dead_ids(other)))
            return false;
        while (j < other->version_count && dot_compare(other->versions[j].dot, dot) < 0)
            j++;
        if (j < other->version_count && dot_compare(other->versions[j].dot, dot) == 0) {
            if (emptied_beside(&other->versions[j], &object->versions[i]))
                return false;
            continue;
        }
        if (covers_next(&other->clock, &cursor, dot))
            return false;
    }
    return true;
}

enum object_order object_compare(const struct object *a, const struct object *b)
{
    bool newer = object_covers(a, b);
    bool older = object_covers(b, a);

    if (newer && older)
        return OBJECT_EQUAL;
    if (newer)
        return OBJECT_NEWER;
    return older ? OBJECT_OLDER : OBJECT_CONCURRENT;
}

static void join_versions(struct object *object, const struct object *other)
{
    size_t room = (size_t)object->version_count + other->version_count;
    struct version *joined = mem_resize(NULL, room, sizeof(*joined));
    unsigned my_cursor = 0;
    unsigned their_cursor = 0;
    unsigned count = 0;
    unsigned i = 0;
    unsigned j = 0;
    struct buffer emptied = {0};

    while (i < object->version_count || j < other->version_count) {
        int order = i == object->version_count ? 1
                    : j == other->version_count
                        ? -1
                        : dot_compare(object->versions[i].dot, other->versions[j].dot);
        const struct version *version = order <= 0 ? &object->versions[i] : &other->versions[j];

        if (order == 0 && emptied_beside(&other->versions[j], version))
            version = &other->versions[j];
        i += order <= 0;
        j += order >= 0;
        /* Only one side has this version. The other has deleted it if its clock covers the dot. */
        if ((order < 0 && covers_next(&other->clock, &their_cursor, version->dot)) ||
            (order > 0 && covers_next(&object->clock, &my_cursor, version->dot))) {
            if (version_is_counter(version) && (version->flags & VERSION_DELETED))
                buffer_append(&emptied, version, sizeof(*version));
            continue;
        }
        joined[count++] = *version;
    }
    mem_free(object->versions);
    object->versions = joined;
    object->version_count = count;
    object->version_capacity = (unsigned)room;
    if (emptied.size > 0) {
        typed_drop_included(object, &emptied);
        buffer_fini(&emptied);
    }
}

void object_join(struct object *object, const struct object *other)
{
    if (object_covers(object, other))
        return;
    join_versions(object, other);
    object->typed |= other->typed;
    object->has_lifetime |= other->has_lifetime;
    version_vector_join(&object->clock, &other->clock);
    id_set_join(dead_of(object), dead_ids(other));
    object_apply_dead(object);
    object_check(object);
}

uint64_t object_next_counter(const struct object *object, const struct context *context,
                             struct actor actor)
{
    uint64_t counter = version_vector_counter(&object->clock, actor);

    if (context)
        counter = MAX(counter, version_vector_counter(&context->clock, actor));
    assert(counter < UINT64_MAX);
    return counter + 1;
}

/* Whether the context covers a version of this request. If the request was applied twice, either
 * version will do, because both are the same value. */
static bool covers_request(const struct object *object, const struct context *context,
                           const struct request_id *id)
{
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        if (request_id_equal(&version->request_id, id) &&
            version_vector_covers(&context->clock, version->dot))
            return true;
    }
    return false;
}

/* Drops the versions that the context covers. The request ids of dropped retries are remembered,
 * because their first attempts may still arrive. */
static void supersede(struct object *object, const struct context *context)
{
    unsigned cursor = 0;
    unsigned kept = 0;

    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        if ((version->flags & VERSION_RETRY) &&
            covers_request(object, context, &version->request_id))
            id_set_add(dead_of(object), &version->request_id);
    }
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        if (!covers_next(&context->clock, &cursor, version->dot))
            object->versions[kept++] = *version;
    }
    object->version_count = kept;
    id_set_join(dead_of(object), marked_ids(context));
    version_vector_join(&object->clock, &context->clock);
    object_apply_dead(object);
}

/* Whether the request was done and superseded, or would be once `context` is applied. */
static bool request_superseded(const struct object *object, const struct context *context,
                               const struct version *version)
{
    if (version_dead(version, dead_ids(object)))
        return true;
    return context && (version_dead(version, marked_ids(context)) ||
                       covers_request(object, context, &version->request_id));
}

bool object_put(struct object *object, const struct context *context, const struct version *version)
{
    unsigned index;

    assert(version->dot.actor.e > 0);
    assert(version->dot.counter == object_next_counter(object, context, version->dot.actor));
    if (request_superseded(object, context, version))
        return false;
    if (context)
        supersede(object, context);

    versions_reserve(object, object->version_count + 1);
    index = object->version_count;
    while (index > 0 && dot_compare(object->versions[index - 1].dot, version->dot) > 0)
        index--;
    memmove(object->versions + index + 1, object->versions + index,
            (object->version_count - index) * sizeof(*object->versions));
    object->versions[index] = *version;
    object->version_count++;
    version_vector_add(&object->clock, version->dot);
    object_check(object);
    return true;
}

void object_delete(struct object *object, const struct context *context)
{
    supersede(object, context);
    object_check(object);
}

bool object_has_dot(const struct object *object, struct dot dot)
{
    const unsigned at =
        LOWER_BOUND(i, object->version_count, dot_compare(object->versions[i].dot, dot) < 0);

    return at < object->version_count && dot_compare(object->versions[at].dot, dot) == 0;
}

bool object_has_request(const struct object *object, const struct request_id *id,
                        const struct version **ret_version)
{
    for (unsigned i = 0; i < object->version_count; i++) {
        if (!request_id_equal(&object->versions[i].request_id, id))
            continue;
        if (ret_version)
            *ret_version = &object->versions[i];
        return true;
    }
    if (ret_version)
        *ret_version = NULL;
    return ids_have(dead_ids(object), id);
}

static enum attempt attempt_of(const struct version *version)
{
    return version->flags & VERSION_RETRY ? ATTEMPT_RETRY : ATTEMPT_FIRST;
}

unsigned object_attempts(const struct object *object, const struct request_id *id)
{
    unsigned attempts = ids_attempts(dead_ids(object), id);

    for (unsigned i = 0; i < object->version_count; i++) {
        if (request_id_same_name(&object->versions[i].request_id, id))
            attempts |= attempt_of(&object->versions[i]);
    }
    return attempts;
}

uint64_t object_stamp(const struct object *object)
{
    uint64_t stamp = 0;

    for (unsigned i = 0; i < object->version_count; i++)
        stamp = MAX(stamp, object->versions[i].stamp);
    return stamp;
}

void object_bury(struct object *object, const struct request_id *id)
{
    id_set_add(dead_of(object), id);
    object_apply_dead(object);
    object_check(object);
}

/* Whether this is a first attempt whose retry was already replaced. The reverse does not apply: a
 * retry was sent later, so it may have replaced writes that are newer than its siblings. */
static bool version_outdated(const struct object *object, const struct version *version)
{
    return (version->flags & (VERSION_NAMED | VERSION_RETRY)) == VERSION_NAMED &&
           (ids_attempts(dead_ids(object), &version->request_id) & ATTEMPT_RETRY);
}

bool version_wins(const struct object *object, const struct version *a, const struct version *b)
{
    if (version_outdated(object, a) != version_outdated(object, b))
        return version_outdated(object, b);
    if (a->stamp != b->stamp)
        return a->stamp > b->stamp;
    return dot_compare(a->dot, b->dot) > 0;
}

static unsigned shown_winner(const struct object *object, uint64_t wall_ms,
                             const struct version **ret_shown)
{
    const struct version *winner = NULL;

    for (unsigned i = 0; i < object->version_count; i++) {
        if (version_is_item(&object->versions[i]))
            continue;
        if (!winner || version_wins(object, &object->versions[i], winner))
            winner = &object->versions[i];
    }
    if (!winner || !version_visible(winner, wall_ms))
        return 0;
    ret_shown[0] = winner;
    return 1;
}

/* Whether both are attempts of one write. Nodes before 0.2 could store different values under one
 * id, so their values are compared too. */
static bool same_write(const struct version *a, const struct version *b)
{
    if (a->flags & b->flags & VERSION_NAMED)
        return request_id_same_name(&a->request_id, &b->request_id);
    return request_id_equal(&a->request_id, &b->request_id) && bytes_equal(a->value, b->value);
}

unsigned object_shown(const struct object *object, uint64_t wall_ms, bool lww,
                      const struct version **ret_shown)
{
    unsigned count = lww ? shown_winner(object, wall_ms, ret_shown) : 0;

    for (unsigned i = 0; !lww && i < object->version_count; i++) {
        const struct version *version = &object->versions[i];
        bool repeated = false;

        if (version_is_item(version) || !version_visible(version, wall_ms))
            continue;
        for (unsigned j = 0; j < count && !repeated; j++)
            repeated = same_write(ret_shown[j], version);
        if (!repeated)
            ret_shown[count++] = version;
    }
    return object->typed ? count + typed_shown(object, wall_ms, ret_shown + count) : count;
}

unsigned object_shown_count(const struct object *object, uint64_t wall_ms, bool lww)
{
    const struct version *few[16];
    CLEANUP(mem_freep) const struct version **more = NULL;

    if (object->version_count > ARRAY_SIZE(few) && object->typed && typed_is_one_set(object))
        return 1;
    if (object->version_count > ARRAY_SIZE(few))
        more = mem_alloc(object->version_count * sizeof(struct version *));
    return object_shown(object, wall_ms, lww, more ? more : few);
}

/* Drops the `lww` first attempts whose retry was replaced. Once a purge forgets the retry's id,
 * they could win by their timestamps. If no other plain value exists, they all stay. */
static void drop_outdated_last_writes(struct object *object)
{
    bool has_rival = false;
    unsigned kept = 0;

    for (unsigned i = 0; i < object->version_count && !has_rival; i++) {
        const struct version *version = &object->versions[i];

        has_rival = !version_is_item(version) && !version_outdated(object, version);
    }
    if (!has_rival)
        return;
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        if (version_is_item(version) || !(version->flags & VERSION_LWW) ||
            !version_outdated(object, version))
            object->versions[kept++] = *version;
    }
    object->version_count = kept;
}

void object_strip(struct object *object)
{
    unsigned kept = 0;
    unsigned j = 0;

    for (unsigned i = 0; i < object->clock.count; i++) {
        struct dot entry = object->clock.at[i];

        while (j < object->version_count &&
               actor_compare(object->versions[j].dot.actor, entry.actor) < 0)
            j++;
        if (j < object->version_count &&
            actor_compare(object->versions[j].dot.actor, entry.actor) == 0)
            object->clock.at[kept++] = entry;
    }
    object->clock.count = kept;
    /* Drop these versions only after trimming the clock, which must go on covering their dots until
     * all owners have dropped them. */
    drop_outdated_last_writes(object);
    object->dead_count = 0;
    object_check(object);
}

size_t object_value_bytes(const struct object *object)
{
    size_t size = 0;

    for (unsigned i = 0; i < object->version_count; i++)
        size += object->versions[i].value.size;
    return size;
}

void context_fini(struct context *context)
{
    version_vector_fini(&context->clock);
    mem_free(context->marked);
    buffer_fini(&context->counters);
    *context = (struct context){0};
}

void context_clear(struct context *context)
{
    if (MAX(context->marked_capacity, context->clock.capacity) > KEPT_MAX || context->typed)
        context_fini(context);
    context->marked_count = context->clock.count = context->latest_serial = 0;
    context->stamp = context->epoch = 0;
}

void context_mark(struct context *context, const struct request_id *id, enum attempt attempt)
{
    const struct request_id mark =
        attempt == ATTEMPT_FIRST ? trace_of(id, &context->clock, context->latest_serial) : *id;

    id_set_add(marked_of(context), &mark);
    id_set_cut(marked_of(context), REQUEST_IDS_MAX);
}

void context_with_dead_ids(struct context *context, const struct object *object, struct ids dead)
{
    version_vector_copy(&context->clock, &object->clock);
    if (version_vector_may_have_marks(&context->clock))
        version_vector_drop_marks(&context->clock);
    context->latest_serial = object->dead_count > 0 ? ids_latest_serial(dead_ids(object)) : 0;
    context->marked_count = 0;
    context->stamp = object_stamp(object);
    context->typed = object->typed;
    context->abridged = false;
    /* For data types, the ids of replaced writes are left out. Otherwise a plain put with this
     * context could delete a replaced item on other owners, without bringing its replacement. */
    if (object->typed)
        typed_note_counters(context, object);
    else
        id_set_join_retries(marked_of(context), dead);
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];
        /* The first attempt of an `lww` write is not marked: timestamps order its attempts. */
        bool traced = (version->flags & (VERSION_NAMED | VERSION_LWW)) == VERSION_NAMED;

        if ((traced || (version->flags & VERSION_RETRY)) && !version_is_item(version))
            context_mark(context, &version->request_id, attempt_of(version));
    }
}

void context_of(struct context *context, const struct object *object)
{
    context_with_dead_ids(context, object, dead_ids(object));
}

void context_join(struct context *context, const struct context *other)
{
    version_vector_join(&context->clock, &other->clock);
    id_set_join(marked_of(context), marked_ids(other));
    context->stamp = MAX(context->stamp, other->stamp);
    context->typed |= other->typed;
    id_set_cut(marked_of(context), REQUEST_IDS_MAX);
}

bool context_covered(const struct context *context, const struct object *object)
{
    return trimming_descends(&object->clock, &context->clock);
}

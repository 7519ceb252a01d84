/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/typed.h"

#include "proto/base/bits.h"
#include "proto/base/memory.h"
#include "proto/model/object_private.h"
#include "proto/model/typed_private.h"

#include <stdlib.h>

enum { FEW_COUNTERS = 32 }; /* up to this many, comparing all pairs beats sorting */

static const char *const type_names[] = {[DATA_NONE] = "none",
                                         [DATA_COUNTER] = "counter",
                                         [DATA_SET] = "set",
                                         [DATA_MAP] = "map",
                                         [DATA_PLAIN] = "plain"};

const char *data_type_name(enum data_type type)
{
    assert(type < ARRAY_SIZE(type_names));
    return type_names[type];
}

enum data_type data_type_of(struct bytes name)
{
    for (enum data_type type = DATA_COUNTER; type <= DATA_MAP; type++) {
        if (bytes_equal(name, bytes_of_string(type_names[type])))
            return type;
    }
    return DATA_NONE;
}

/* --- the versions of one item --- */

static int name_compare(const struct version *a, const struct version *b)
{
    if (a->type != b->type)
        return a->type < b->type ? -1 : 1;
    return bytes_compare(item_name(a), item_name(b));
}

/* Whether they are versions of one element, value or counter. */
static bool same_item(const struct version *a, const struct version *b)
{
    return (!kind_is_counter(a->type) || a->expires_ms == b->expires_ms) && name_compare(a, b) == 0;
}

/* Sorts each item's versions with the winner last. That is the one that lives longest, so that no
 * other appears when it expires. Among values with the same expiry, the latest wins. */
static int version_order(const void *one, const void *other)
{
    const struct version *a = *(const struct version *const *)one;
    const struct version *b = *(const struct version *const *)other;
    const int order = name_compare(a, b);

    if (order != 0)
        return order;
    if (a->expires_ms != b->expires_ms) /* 0 stands for never */
        return a->expires_ms - 1 < b->expires_ms - 1 ? -1 : 1;
    if (a->stamp != b->stamp)
        return a->stamp < b->stamp ? -1 : 1;
    return dot_compare(a->dot, b->dot);
}

void sorted_versions_fini(struct sorted_versions *sorted)
{
    mem_free(sorted->at);
}

struct sorted_versions sort_versions(const struct object *object, uint64_t wall_ms)
{
    struct sorted_versions sorted = {
        .at = mem_resize(NULL, object->version_count, sizeof(struct version *))};

    if (typed_has_ended(object, wall_ms))
        return sorted;
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        if (version_is_item(version) && version->type != ITEM_LIFETIME &&
            !version_expired(version, wall_ms))
            sorted.at[sorted.count++] = version;
    }
    qsort(sorted.at, sorted.count, sizeof(struct version *), version_order);
    return sorted;
}

unsigned item_end(const struct sorted_versions *sorted, unsigned first)
{
    unsigned end = first + 1;

    while (end < sorted->count && same_item(sorted->at[first], sorted->at[end]))
        end++;
    return end;
}

void join_counter(struct counter *counter, const struct sorted_versions *sorted, unsigned first,
                  unsigned end)
{
    counter_clear(counter);
    for (unsigned i = first; i < end; i++)
        counter_join_encoded(counter, item_payload(sorted->at[i]));
}

/* --- what a reader sees --- */

const struct version *typed_lifetime(const struct object *object)
{
    const struct version *last = NULL;

    for (unsigned i = 0; object->has_lifetime && i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        if (version->type == ITEM_LIFETIME && (!last || version->expires_ms > last->expires_ms))
            last = version;
    }
    return last;
}

uint64_t typed_lifetime_ms(const struct object *object)
{
    const struct version *lifetime = typed_lifetime(object);

    return lifetime ? reader_u64(&(struct reader){.rest = item_payload(lifetime)}) : 0;
}

bool typed_has_ended(const struct object *object, uint64_t wall_ms)
{
    const struct version *lifetime = typed_lifetime(object);

    return lifetime && version_expired(lifetime, wall_ms);
}

void items_of(struct items *items, const struct object *object, uint64_t wall_ms)
{
    CLEANUP(sorted_versions_fini) struct sorted_versions sorted = sort_versions(object, wall_ms);
    CLEANUP(counter_fini) struct counter counter = {0};

    items->at = mem_resize(items->at, sorted.count, sizeof(*items->at));
    items->count = 0;
    for (unsigned first = 0, end; first < sorted.count; first = end) {
        const struct version *last = sorted.at[(end = item_end(&sorted, first)) - 1];
        struct item item = {
            .kind = last->type, .name = item_name(last), .expires_ms = last->expires_ms};

        if (kind_is_counter(last->type)) {
            struct counter_value value;

            join_counter(&counter, &sorted, first, end);
            value = counter_value(&counter);
            if (!value.shows)
                continue;
            item.count = value.sum;
        } else {
            item.value = item_payload(last);
        }
        items->at[items->count++] = item;
    }
}

void items_sum_windows(struct items *items)
{
    unsigned kept = 0;

    for (unsigned i = 0; i < items->count; i++) {
        struct item item = items->at[i];
        const struct item *former = kept > 0 ? &items->at[kept - 1] : NULL;

        if (former && former->kind == item.kind && bytes_equal(former->name, item.name)) {
            item.count = (int64_t)((uint64_t)item.count + (uint64_t)former->count);
            kept--;
        }
        items->at[kept++] = item;
    }
    items->count = kept;
}

void items_fini(struct items *items)
{
    mem_free(items->at);
    *items = (struct items){0};
}

/* Whether the counter is non-empty once all its versions are merged. One version may have deleted
 * another's increments. */
static bool counter_shows(const struct object *object, const struct version *version)
{
    struct counter counter;
    unsigned copies = 0;
    bool shows;

    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *other = &object->versions[i];

        copies += other != version && version_is_item(other) && same_item(version, other);
    }
    if (copies == 0)
        return true;
    counter = (struct counter){0};
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *other = &object->versions[i];

        if (version_is_item(other) && same_item(version, other))
            counter_join_encoded(&counter, item_payload(other));
    }
    shows = counter_value(&counter).shows;
    counter_fini(&counter);
    return shows;
}

/* Sets `ret_shown[type]` for each type with a visible value, and returns a bit for each. */
static unsigned find_types(const struct object *object, uint64_t wall_ms,
                           const struct version *ret_shown[static DATA_PLAIN + 1])
{
    const bool ended = typed_has_ended(object, wall_ms);
    unsigned types = 0;

    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];
        const enum data_type type = version_data_type(version);

        if (types & 1U << type || !version_visible(version, wall_ms))
            continue;
        if (type == DATA_NONE || (ended && type != DATA_PLAIN))
            continue;
        if (version_is_counter(version) && !counter_shows(object, version))
            continue;
        types |= 1U << type;
        ret_shown[type] = version;
    }
    return types;
}

bool typed_is_one_set(const struct object *object)
{
    for (unsigned i = 0; i < object->version_count; i++) {
        if (object->versions[i].type != ITEM_ELEMENT)
            return false;
    }
    return object->version_count > 0 && version_is_item(&object->versions[0]) &&
           version_visible(&object->versions[0], UINT64_MAX);
}

unsigned object_types(const struct object *object, uint64_t wall_ms)
{
    const struct version *shown[DATA_PLAIN + 1];

    return find_types(object, wall_ms, shown);
}

unsigned typed_shown(const struct object *object, uint64_t wall_ms,
                     const struct version **ret_shown)
{
    const struct version *shown[DATA_PLAIN + 1] = {0};
    const unsigned types = find_types(object, wall_ms, shown);
    unsigned count = 0;

    for (enum data_type type = DATA_COUNTER; type <= DATA_MAP; type++) {
        if (types & 1U << type)
            ret_shown[count++] = shown[type];
    }
    return count;
}

/* `seed` is unknown to clients, so they cannot choose names that collide. */
static uint64_t name_hash(struct bytes name, uint64_t seed)
{
    uint64_t hash = seed ^ name.size;

    for (; name.size >= 8; name.data += 8, name.size -= 8) {
        hash = (hash ^ bytes_load64(name.data)) * UINT64_C(0x9e3779b97f4a7c15);
        hash ^= hash >> 29;
    }
    return (hash ^ bytes_load_some(name.data, name.size)) * UINT64_C(0xbf58476d1ce4e5b9) >> 40;
}

static unsigned count_names(const struct object *object, enum data_type type, uint64_t wall_ms)
{
    const size_t mask = ((size_t)4 << BITS_LAST(object->version_count)) - 1;
    CLEANUP(mem_freep) uint32_t *table = mem_alloc((mask + 1) * sizeof(*table));
    unsigned count = 0;

    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];
        const struct bytes name = item_name(version);
        size_t at;

        if (version_data_type(version) != type || !version_visible(version, wall_ms))
            continue;
        at = name_hash(name, object->clock.at[0].actor.run) & mask;
        while (table[at] && !bytes_equal(name, item_name(&object->versions[table[at] - 1])))
            at = (at + 1) & mask;
        if (table[at] || (version_is_counter(version) && !counter_shows(object, version)))
            continue;
        table[at] = i + 1;
        count++;
    }
    return count;
}

static bool has_many_counters(const struct object *object)
{
    unsigned count = 0;

    for (unsigned i = 0; i < object->version_count && count <= FEW_COUNTERS; i++)
        count += version_is_counter(&object->versions[i]);
    return count > FEW_COUNTERS;
}

/* Counts a map's fields. One with both a value and a counter counts once. */
static unsigned count_sorted_fields(const struct object *object, uint64_t wall_ms)
{
    CLEANUP(items_fini) struct items items = {0};
    unsigned first, counters, count;

    items_of(&items, object, wall_ms);
    items_sum_windows(&items);
    first = LOWER_BOUND(i, items.count, items.at[i].kind < ITEM_VALUE);
    counters = LOWER_BOUND(i, items.count, items.at[i].kind < ITEM_MAP_COUNTER);
    count = items.count - first;
    for (unsigned i = first, j = counters; i < counters && j < items.count;) {
        const int order = bytes_compare(items.at[i].name, items.at[j].name);

        count -= order == 0;
        i += order <= 0;
        j += order >= 0;
    }
    return count;
}

unsigned typed_size(const struct object *object, enum data_type type, uint64_t wall_ms)
{
    unsigned count = 0;

    if (object->version_count == 0 || typed_has_ended(object, wall_ms))
        return 0;
    if (type == DATA_MAP && has_many_counters(object))
        return count_sorted_fields(object, wall_ms);
    /* If one actor wrote the whole set, no element occurs twice, so names need no comparing. */
    if (type != DATA_SET || actor_compare(object->versions[0].dot.actor,
                                          object->versions[object->version_count - 1].dot.actor))
        return count_names(object, type, wall_ms);
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        count += version_data_type(version) == type && version_visible(version, wall_ms);
    }
    return count;
}

/* --- size --- */

struct typed_usage typed_usage(const struct object *object, uint64_t wall_ms)
{
    CLEANUP(sorted_versions_fini) struct sorted_versions sorted = sort_versions(object, wall_ms);
    CLEANUP(counter_fini) struct counter counter = {0};
    struct typed_usage usage = {0};

    for (unsigned first = 0, end; first < sorted.count; first = end) {
        const struct version *last = sorted.at[(end = item_end(&sorted, first)) - 1];
        const bool counts = version_is_counter(last);
        bool shows = !(last->flags & VERSION_DELETED);

        if (counts && end - first > 1) {
            join_counter(&counter, &sorted, first, end);
            shows = counter_value(&counter).shows;
        }
        usage.counters += counts;
        if (shows) {
            usage.items++;
            usage.bytes +=
                item_name(last).size + (counts ? sizeof(int64_t) : item_payload(last).size);
        } else {
            usage.removed++;
            usage.removed_bytes += last->value.size;
        }
    }
    return usage;
}

static bool is_idle(const struct object *object, struct actor actor)
{
    const unsigned index = LOWER_BOUND(i, object->version_count,
                                       actor_compare(object->versions[i].dot.actor, actor) < 0);

    return actor_holds_counters(actor) &&
           (index == object->version_count ||
            actor_compare(object->versions[index].dot.actor, actor) != 0);
}

bool typed_trim_revives(const struct object *object, const struct object *older)
{
    for (unsigned i = 0; i < older->version_count; i++) {
        if (older->versions[i].expires_ms > 0 && is_idle(object, older->versions[i].dot.actor))
            return true;
    }
    return false;
}

bool typed_trim(struct object *object, unsigned idle_max)
{
    struct version_vector *clock = &object->clock;
    unsigned idle = 0, kept = 0;

    if (clock->count <= idle_max || object->version_count == 0)
        return false;
    for (unsigned i = 0; i < clock->count; i++)
        idle += is_idle(object, clock->at[i].actor);
    if (idle <= idle_max)
        return false;
    for (unsigned i = 0; i < clock->count; i++) {
        if (!is_idle(object, clock->at[i].actor))
            clock->at[kept++] = clock->at[i];
    }
    clock->count = kept;
    return true;
}

/* Marks the versions of one counter that a purge drops. */
static void strip_counter(const struct object *object, const struct sorted_versions *sorted,
                          unsigned first, unsigned end, bool *dropped)
{
    CLEANUP(counter_fini) struct counter counter = {0};
    CLEANUP(buffer_fini) struct buffer whole = {0};
    unsigned full = end;

    if (end - first == 1) {
        dropped[sorted->at[first] - object->versions] = sorted->at[first]->flags & VERSION_DELETED;
        return;
    }
    join_counter(&counter, sorted, first, end);
    counter_encode(&counter, &whole);
    for (unsigned i = first; i < end; i++) {
        if (bytes_equal(item_payload(sorted->at[i]), buffer_bytes(&whole)))
            full = i;
    }
    for (unsigned i = first; i < end && full != end; i++)
        dropped[sorted->at[i] - object->versions] = i != full;
}

size_t typed_strip(struct object *object)
{
    CLEANUP(sorted_versions_fini) struct sorted_versions sorted = sort_versions(object, 0);
    CLEANUP(mem_freep) bool *dropped = mem_alloc(object->version_count * sizeof(*dropped));
    const size_t size = object_encoded_size(object);
    unsigned kept = 0;

    for (unsigned first = 0, end; first < sorted.count; first = end) {
        end = item_end(&sorted, first);
        if (version_is_counter(sorted.at[first]))
            strip_counter(object, &sorted, first, end, dropped);
    }
    for (unsigned i = 0; i < object->version_count; i++) {
        if (!dropped[i])
            object->versions[kept++] = object->versions[i];
    }
    object->version_count = kept;
    return size - object_encoded_size(object);
}

/* --- contexts --- */

/* Notes only the counter's increments, which are all that a delete needs. Its resets (earlier
 * deletes) can be far larger. */
void note_counter(struct context *context, const struct version *version)
{
    const size_t size = version->value.size - counter_resets_size(item_payload(version));

    buffer_append_u8(&context->counters, version->type);
    buffer_append_u64(&context->counters, version->expires_ms);
    buffer_append_u32(&context->counters, (uint32_t)size + 1);
    buffer_append(&context->counters, version->value.data, size);
    buffer_append_u8(&context->counters, 0); /* the number of resets */
}

void typed_note_counters(struct context *context, const struct object *object)
{
    buffer_clear(&context->counters);
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        if (version_is_counter(version) && !(version->flags & VERSION_DELETED) &&
            (!context->abridged || version_vector_covers(&context->clock, version->dot)))
            note_counter(context, version);
    }
}

bool typed_next_counter(struct reader *reader, struct version *ret_version)
{
    ret_version->type = reader_u8(reader);
    ret_version->expires_ms = reader_u64(reader);
    ret_version->value = reader_bytes(reader, reader_u32(reader));
    return !reader->failed;
}

void context_abridge(struct context *context)
{
    assert(context->typed);
    context->abridged = true;
    buffer_clear(&context->counters);
}

void context_keep_plain(struct context *context)
{
    struct version_vector *clock = &context->clock;
    unsigned kept = 0;

    for (unsigned i = 0; i < clock->count; i++) {
        if (!actor_is_twin(clock->at[i].actor))
            clock->at[kept++] = clock->at[i];
    }
    clock->count = kept;
    if (kept == 0) /* request ids need a non-empty clock */
        context->marked_count = 0;
    context->typed = context->abridged = false;
    buffer_fini(&context->counters);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/trimming.h"

/* A mark's counter is twice its epoch, plus 1 if it is final. So a join keeps the later state. */
static uint64_t mark_counter(uint64_t epoch, bool final)
{
    return 2 * epoch + final;
}

static uint64_t epoch_of(struct dot mark)
{
    return mark.counter / 2;
}

static bool is_pending(struct dot entry)
{
    return actor_is_mark(entry.actor) && entry.counter % 2 == 0;
}

/* The counter is hashed too, because an actor that has written again has values that the mark knows
 * nothing about. */
struct actor mark_of(struct dot entry)
{
    const uint64_t actor = prng_mix(prng_mix(entry.actor.run) + entry.actor.e);
    const uint64_t hash = prng_mix(actor + entry.counter);

    return (struct actor){.run = MARK_RUN_MIN | hash >> 32,
                          .e = MARK_E_MIN + (uint32_t)hash % MARK_E_COUNT};
}

bool trimming_is_obsolete(const struct version_vector *clock, struct dot entry)
{
    return version_vector_counter(clock, mark_of(entry)) % 2 == 1;
}

bool trimming_descends(const struct version_vector *clock, const struct version_vector *other)
{
    if (!version_vector_may_have_marks(clock) && !version_vector_may_have_marks(other))
        return version_vector_descends(clock, other);
    for (unsigned i = 0; i < other->count; i++) {
        const struct dot entry = other->at[i];

        if (!actor_is_mark(entry.actor) && !version_vector_covers(clock, entry) &&
            !trimming_is_obsolete(clock, entry) && !trimming_is_obsolete(other, entry))
            return false;
    }
    return true;
}

static bool is_idle(const struct object *object, struct actor actor)
{
    const unsigned at = LOWER_BOUND(i, object->version_count,
                                    actor_compare(object->versions[i].dot.actor, actor) < 0);

    return !actor_is_mark(actor) && !actor_holds_counters(actor) &&
           (at == object->version_count || !actor_equal(object->versions[at].dot.actor, actor));
}

static bool is_unmarked(const struct object *object, struct dot entry)
{
    return is_idle(object, entry.actor) &&
           version_vector_counter(&object->clock, mark_of(entry)) == 0;
}

struct idle_counts object_count_idle(const struct object *object)
{
    struct idle_counts counts = {0};

    for (unsigned i = 0; i < object->clock.count; i++) {
        const struct dot entry = object->clock.at[i];

        counts.idle += is_idle(object, entry.actor);
        counts.unmarked += is_unmarked(object, entry);
        counts.pending += is_pending(entry);
    }
    return counts;
}

/* Pending marks take only a quarter of the free room, because several owners may mark different
 * entries at the same time, and their copies must still fit into one object. */
void object_mark_idle(struct object *object, uint64_t epoch)
{
    struct version_vector *clock = &object->clock;
    const unsigned pending = object_count_idle(object).pending;
    CLEANUP(version_vector_fini) struct version_vector marks = {0};
    unsigned pending_max;

    if (clock->count > TRIMMING_ENTRIES_MAX)
        return;
    pending_max = (TRIMMING_ENTRIES_MAX - (clock->count - pending)) / 4 + 1;
    for (unsigned i = 0; i < clock->count && pending + marks.count < pending_max; i++) {
        if (is_unmarked(object, clock->at[i]))
            version_vector_add(&marks,
                               (struct dot){mark_of(clock->at[i]), mark_counter(epoch, false)});
    }
    version_vector_join(clock, &marks);
}

void object_settle_marks(struct object *object, uint64_t floor, uint64_t epoch)
{
    assert(floor <= epoch);
    for (unsigned i = 0; i < object->clock.count; i++) {
        struct dot *entry = &object->clock.at[i];

        if (is_pending(*entry) && trimming_is_settled(epoch_of(*entry), floor))
            entry->counter = mark_counter(epoch, true);
    }
}

static bool may_drop(const struct object *object, const struct version_vector *obsolete,
                     uint64_t epoch, struct dot entry)
{
    if (actor_is_mark(entry.actor))
        return !is_pending(entry) && epoch_of(entry) + TRIMMING_FINAL_EPOCHS <= epoch;
    return is_idle(object, entry.actor) && (trimming_is_obsolete(&object->clock, entry) ||
                                            (obsolete && version_vector_covers(obsolete, entry)));
}

bool object_trim(struct object *object, const struct version_vector *obsolete, uint64_t epoch)
{
    CLEANUP(version_vector_fini) struct version_vector kept = {0};
    unsigned count = 0;

    if (object->version_count == 0) /* Its version vector could become empty. */
        return false;
    version_vector_copy(&kept, &object->clock);
    for (unsigned i = 0; i < kept.count; i++) {
        if (!may_drop(object, obsolete, epoch, kept.at[i]))
            kept.at[count++] = kept.at[i];
    }
    if (count == kept.count)
        return false;
    kept.count = count;
    version_vector_copy(&object->clock, &kept);
    object_check(object);
    return true;
}

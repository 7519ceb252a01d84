/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/solo.h"

#include "proto/model/counter.h"
#include "proto/model/typed.h"

/* A dummy dot, because an object with request ids in `dead` needs a non-empty version vector. */
#define NO_VALUE_DOT ((struct dot){.actor = {.run = 0, .e = 1}, .counter = 1})

/* The three kinds of actor, as bits. */
enum family { PLAIN = 1, ITEMS = 2, COUNTERS = 4 };

static unsigned family_of(struct actor actor)
{
    return actor_holds_counters(actor) ? COUNTERS : actor_holds_items(actor) ? ITEMS : PLAIN;
}

bool solo_runs_have(struct bytes runs, uint64_t run)
{
    for (size_t at = 0; at + 8 <= runs.size; at += 8)
        if (bytes_load64(runs.data + at) == run)
            return true;
    return false;
}

static bool is_solo(struct actor actor, struct bytes runs)
{
    if (!actor_is_twin(actor))
        return solo_runs_have(runs, actor.run);
    for (size_t at = 0; at + 8 <= runs.size; at += 8)
        if (twin_may_be_of(actor, bytes_load64(runs.data + at)))
            return true;
    return false;
}

/* Returns the kinds of actor that still have a live version from before the node was cut off. */
static unsigned older_families(const struct object *object, struct bytes runs)
{
    unsigned families = 0;

    for (unsigned i = 0; i < object->version_count; i++)
        if (!is_solo(object->versions[i].dot.actor, runs))
            families |= family_of(object->versions[i].dot.actor);
    return families;
}

/* Counters and lifetimes are skipped, because they have no request ids. */
void solo_note_removals(struct object *object, const struct object *before, struct bytes runs)
{
    const unsigned families = older_families(object, runs) & ~(unsigned)COUNTERS;

    for (unsigned i = 0; families && i < before->version_count; i++) {
        const struct version *version = &before->versions[i];

        if (family_of(version->dot.actor) & families && version->type != ITEM_LIFETIME &&
            !is_solo(version->dot.actor, runs) && !object_has_dot(object, version->dot) &&
            !object_has_request(object, &version->request_id, NULL))
            object_bury(object, &version->request_id);
    }
}

/* --- counters -------------------------------------------------------------------------------- */

static struct share without_resets(const struct counter *counter, struct share share)
{
    struct share deleted = {0};

    for (unsigned i = 0; i < counter->reset_count; i++) {
        const struct counter_tally *seen = &counter->resets[i].seen;

        for (unsigned k = 0; k < seen->count; k++) {
            const struct share *each = &seen->shares[k];

            if (each->epoch == share.epoch && each->actor == share.actor &&
                each->count > deleted.count)
                deleted = *each;
        }
    }
    share.count -= deleted.count;
    share.total -= deleted.total;
    return share;
}

/* Appends the counter with only the increments that this node made while cut off, because the
 * others may have been deleted and purged. Returns false if none is left. */
static bool reduce_counter(const struct version *version, struct bytes runs, uint64_t epoch,
                           struct buffer *values)
{
    CLEANUP(counter_fini) struct counter whole = {0};
    CLEANUP(counter_fini) struct counter solo = {0};
    const struct bytes payload = item_payload(version);

    if (!counter_decode(&whole, payload))
        return false;
    for (unsigned i = 0; i < whole.added.count; i++) {
        struct share share = without_resets(&whole, whole.added.shares[i]);
        const struct actor twin = {.run = share.actor, .e = version->dot.actor.e};

        share.epoch = epoch;
        if (share.count > 0 && is_solo(twin, runs))
            counter_add(&solo, share);
    }
    if (solo.added.count == 0)
        return false;
    buffer_append(values, version->value.data, version->value.size - payload.size);
    counter_encode(&solo, values);
    return true;
}

/* --- the whole object ------------------------------------------------------------------------ */

static void keep_solo_versions(struct object *object, struct bytes runs, uint64_t epoch,
                               struct buffer *values)
{
    unsigned kept = 0;
    size_t at = 0;

    buffer_clear(values);
    for (unsigned i = 0; i < object->version_count; i++) {
        struct version version = object->versions[i];
        const size_t start = values->size;

        if (!is_solo(version.dot.actor, runs))
            continue;
        if (version_is_counter(&version)) {
            if (!reduce_counter(&version, runs, epoch, values))
                continue;
            version.value.size = values->size - start;
            version.flags &= (uint8_t)~VERSION_DELETED;
        }
        object->versions[kept++] = version;
    }
    object->version_count = kept;
    for (unsigned i = 0; i < kept; i++) { /* only now, because the buffer may have moved */
        if (version_is_counter(&object->versions[i])) {
            object->versions[i].value.data = values->data + at;
            at += object->versions[i].value.size;
        }
    }
}

/* The result omits the values from before the node was cut off. Its clock must not cover them, or
 * the owners would delete them. Nor may it cover what they replaced, since they may never have
 * reached the owners. So older actors stay only if all older values of their `enum family` are
 * gone. Older actors of counters never stay, because the reduced counter lacks their increments. */
bool solo_reduce(struct object *object, struct bytes runs, uint64_t epoch, struct buffer *values)
{
    const unsigned left_out = older_families(object, runs) | COUNTERS;
    unsigned kept = 0;

    keep_solo_versions(object, runs, epoch, values);
    object->typed = false;
    version_vector_drop_marks(&object->clock); /* They date removals that may be left out. */
    for (unsigned i = 0; i < object->clock.count; i++) {
        const struct dot entry = object->clock.at[i];

        if (is_solo(entry.actor, runs) || !(family_of(entry.actor) & left_out)) {
            object->clock.at[kept++] = entry;
            object->typed |= actor_is_twin(entry.actor);
        }
    }
    object->clock.count = kept;
    if (kept == 0 && object->dead_count > 0)
        version_vector_add(&object->clock, NO_VALUE_DOT);
    object_check(object);
    return !object_empty(object);
}

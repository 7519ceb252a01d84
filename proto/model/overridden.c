/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/overridden.h"

#include "proto/base/memory.h"
#include "proto/model/object_private.h"
#include "proto/model/typed_private.h"

static bool is_last_write(const struct version *version, uint64_t stamp_max)
{
    return !version_is_item(version) && (version->flags & VERSION_LWW) &&
           version->stamp <= stamp_max;
}

/* Returns the winning `lww` version with a timestamp up to `stamp_max`, or NULL. */
static const struct version *find_winner(const struct object *object, uint64_t stamp_max)
{
    const struct version *winner = NULL;

    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        if (is_last_write(version, stamp_max) && (!winner || version_wins(object, version, winner)))
            winner = version;
    }
    return winner;
}

static bool is_same_write(const struct version *a, const struct version *b)
{
    return request_id_same_name(&a->request_id, &b->request_id);
}

/* Sets lost[i] for each `lww` value that the winner overrides, even if the winner has expired.
 * Overridden deletes stay, since they have no bytes to erase. */
static void mark_plain(const struct object *object, uint64_t stamp_max, bool *lost)
{
    const struct version *winner = find_winner(object, stamp_max);

    for (unsigned i = 0; winner && i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        lost[i] = is_last_write(version, stamp_max) && !(version->flags & VERSION_DELETED) &&
                  !is_same_write(version, winner);
    }
}

/* Sets lost[i] for each overridden value of a map's field. */
static void mark_fields(const struct object *object, uint64_t stamp_max, bool *lost)
{
    CLEANUP(sorted_versions_fini) struct sorted_versions sorted = sort_versions(object, 0);

    for (unsigned first = 0, end; first < sorted.count; first = end) {
        const struct version *winner = NULL;

        end = item_end(&sorted, first);
        for (unsigned i = end; i-- > first;) {
            const struct version *version = sorted.at[i];

            if (version->type != ITEM_VALUE || version->stamp > stamp_max)
                continue;
            winner = winner ? winner : version;
            lost[version - object->versions] = !is_same_write(version, winner);
        }
    }
}

static bool write_survives(const struct object *object, const bool *lost,
                           const struct version *attempt)
{
    for (unsigned i = 0; i < object->version_count; i++) {
        if (!lost[i] && is_same_write(&object->versions[i], attempt))
            return true;
    }
    return false;
}

bool object_drop_overridden(struct object *object, uint64_t stamp_max)
{
    CLEANUP(mem_freep) bool *lost = NULL;
    unsigned kept = 0;

    if (object->version_count < 2)
        return false;
    lost = mem_alloc(object->version_count * sizeof(*lost));
    mark_plain(object, stamp_max, lost);
    if (object->typed)
        mark_fields(object, stamp_max, lost);
    /* A retry leaves its id behind, as in any delete, unless that id would also drop a value that
     * stays. */
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        if (lost[i] && (version->flags & VERSION_RETRY) && !write_survives(object, lost, version))
            id_set_add(dead_of(object), &version->request_id);
    }
    for (unsigned i = 0; i < object->version_count; i++) {
        if (!lost[i])
            object->versions[kept++] = object->versions[i];
    }
    if (kept == object->version_count)
        return false;
    assert(kept > 0);
    object->version_count = kept;
    object_apply_dead(object);
    object_check(object);
    return true;
}

static bool hides(const struct version *winner, const struct version *other, uint64_t wall_ms)
{
    return version_visible(other, wall_ms) &&
           !(version_visible(winner, wall_ms) && bytes_equal(winner->value, other->value));
}

static bool is_recent(const struct version *version, uint64_t stamp_max, uint64_t stamp_now)
{
    return version->stamp > stamp_max && version->stamp <= stamp_now;
}

static bool fields_hide_values(const struct object *object, uint64_t wall_ms, uint64_t stamp_max,
                               uint64_t stamp_now)
{
    CLEANUP(sorted_versions_fini) struct sorted_versions sorted = sort_versions(object, wall_ms);

    for (unsigned first = 0, end; first < sorted.count; first = end) {
        const struct version *winner = NULL;

        end = item_end(&sorted, first);
        for (unsigned i = end; i-- > first && sorted.at[i]->type == ITEM_VALUE;) {
            if (is_recent(sorted.at[i], stamp_max, stamp_now))
                continue;
            winner = winner ? winner : sorted.at[i];
            if (hides(winner, sorted.at[i], wall_ms))
                return true;
        }
    }
    return false;
}

bool object_hides_values(const struct object *object, uint64_t wall_ms, uint64_t stamp_max,
                         uint64_t stamp_now)
{
    const struct version *winner = find_winner(object, UINT64_MAX);

    if (object->version_count < 2)
        return false;
    if (winner && is_recent(winner, stamp_max, stamp_now))
        winner = find_winner(object, stamp_max);
    for (unsigned i = 0; winner && i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        if (!version_is_item(version) && !is_recent(version, stamp_max, stamp_now) &&
            hides(winner, version, wall_ms))
            return true;
    }
    return object->typed && fields_hide_values(object, wall_ms, stamp_max, stamp_now);
}

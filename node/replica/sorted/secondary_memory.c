/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides when a secondary index gives up its memory, and when it is built again.
 *
 * For an index that is ready, the memory of the indexes of keys counts as free, because
 * sorted_make_room drops those to make room. So no reader can displace it. Nor can a new
 * declaration, because a build gives way before the indexes that are ready, and before the indexes
 * of keys that serve scans. That leaves the growth of the data. */
#include "node/replica/private.h"
#include "node/store/index/buckets.h"

enum {
    /* The pause before a new build. It doubles with each one that fails. */
    PAUSE_MS_MIN = 1000,
    PAUSE_MS_MAX = 600 * 1000,
    /* Values can lose terms unnoticed, so after this time an index is tried in any case. */
    TRY_ANYWAY_MS = 3600 * 1000,
    /* A build needs this part of its size to spare, so that the next writes do not undo it. */
    MARGIN_PART = 8,
    /* Memory comes in whole leaves, so fewer records would make an index seem too large. */
    SAMPLE_RECORDS = 32,
};

/* The loop's own part of the memory. What it may borrow beyond that would be lost again when a scan
 * begins at another loop. */
static int64_t limit_bytes(const struct replica *replica)
{
    const uint64_t part = shared_part_of_loop(replica);

    return (int64_t)(part - part / SORTED_RESERVE_PART);
}

/* The memory left for secondary indexes, or less than 0 if they take too much. */
static int64_t room_bytes(const struct replica *replica)
{
    uint64_t used = replica_key_memory(replica);

    for (unsigned i = 0; i < replica->sorted.sets.count; i++) {
        const struct sorted_index *index = sorted_at(&replica->sorted, i);

        if (!sorted_is_secondary(index))
            used -= sorted_bytes(replica, index);
    }
    return limit_bytes(replica) - (int64_t)used;
}

/* The same for builds, which must also leave the indexes of keys that serve scans alone. */
static int64_t room_for_builds(const struct replica *replica)
{
    return MIN(room_bytes(replica), sorted_room_beside_scans(replica));
}

uint64_t secondary_memory_left(const struct replica *replica)
{
    const uint64_t part = shared_part_of_loop(replica);
    uint64_t bytes = 0;

    for (unsigned i = 0; i < replica->sorted.sets.count; i++) {
        const struct sorted_index *index = sorted_at(&replica->sorted, i);

        if (sorted_is_secondary(index))
            bytes += sorted_bytes(replica, index);
    }
    return part - MIN(part, bytes + bytes / MARGIN_PART);
}

uint64_t secondary_records(const struct replica *replica, const struct sorted_index *index)
{
    assert(replica->open);
    return store_bucket_records(replica->store, index->set.name.bucket, index->set.name.registers);
}

uint64_t secondary_bytes_of_tenant(const struct sorted_indexes *sorted, uint64_t tenant)
{
    uint64_t bytes = 0;

    for (unsigned i = 0; i < sorted->sets.count; i++) {
        const struct sorted_index *index = sorted_at(sorted, i);

        if (sorted_is_secondary(index) && index->tenant == tenant)
            bytes += names_memory(&index->set.names);
    }
    return bytes;
}

static uint64_t scaled(uint64_t bytes, uint64_t records, uint64_t former_records)
{
    if (former_records == 0)
        return bytes;
    return (uint64_t)((double)bytes * (double)records / (double)former_records);
}

/* A build's progress says little, because the bucket may lie anywhere in the log, and writes fill
 * the index too. So this goes by the records that the index has taken. */
static uint64_t full_size(const struct replica *replica, const struct sorted_index *index)
{
    const uint64_t bytes = names_memory(&index->set.names);
    const uint64_t taken = MAX(index->set.taken, SAMPLE_RECORDS);

    if (index->state != SORTED_BUILDING || !replica->open)
        return bytes;
    return MAX(bytes, scaled(bytes, secondary_records(replica, index), taken));
}

/* Orders the indexes by which gives way first: a build, then one of the tenant whose indexes take
 * the most memory, and of those the largest. */
static bool yields_before(const struct sorted_indexes *sorted, const struct sorted_index *index,
                          const struct sorted_index *other)
{
    if (index->state != other->state)
        return index->state == SORTED_BUILDING;
    if (index->tenant != other->tenant) {
        return secondary_bytes_of_tenant(sorted, index->tenant) >
               secondary_bytes_of_tenant(sorted, other->tenant);
    }
    return names_memory(&index->set.names) > names_memory(&other->set.names);
}

/* Returns NULL if all secondary indexes are empty. */
static struct sorted_index *first_to_yield(const struct sorted_indexes *sorted)
{
    struct sorted_index *first = NULL;

    for (unsigned i = 0; i < sorted->sets.count; i++) {
        struct sorted_index *index = sorted_at(sorted, i);

        if (sorted_is_secondary(index) && index->set.names.count > 0 &&
            (!first || yields_before(sorted, index, first)))
            first = index;
    }
    return first;
}

/* Every loop of every member decides alone, and queries need nearly all of them. Among indexes of
 * similar size, chance decides which is the largest, so each loop would give up another one. This
 * returns the one that was declared last, of those that are at least half as large as `first`. */
static struct sorted_index *latest_of_similar(const struct sorted_indexes *sorted,
                                              struct sorted_index *first)
{
    struct sorted_index *latest = first;

    for (unsigned i = 0; i < sorted->sets.count; i++) {
        struct sorted_index *index = sorted_at(sorted, i);

        if (index->declared > latest->declared && index->state == first->state &&
            index->tenant == first->tenant &&
            2 * names_memory(&index->set.names) >= names_memory(&first->set.names))
            latest = index;
    }
    return latest;
}

static void give_up(struct replica *replica, struct sorted_index *index)
{
    struct secondary_shortage *shortage = &index->shortage;
    const uint64_t pause_ms = index->state == SORTED_BUILDING ? 2 * shortage->pause_ms : 0;
    const int64_t bytes = (int64_t)names_memory(&index->set.names);
    const int64_t room = room_for_builds(replica);

    *shortage = (struct secondary_shortage){
        .since_ms = replica->env->now_ms,
        .pause_ms = MIN(MAX(pause_ms, PAUSE_MS_MIN), PAUSE_MS_MAX),
        .needed_bytes = full_size(replica, index),
        .records = replica->open ? secondary_records(replica, index) : 0,
        .failed_bytes = (uint64_t)(bytes + MAX(room, INT64_C(0)))};
    sorted_switch_off(replica, index, shortage->needed_bytes,
                      "this secondary index does not fit into memory_max, so this node serves no "
                      "queries that need it; it is built again when it fits");
}

static bool lacks_room(const struct replica *replica, const struct sorted_index *index)
{
    return (index->state == SORTED_BUILDING ? room_for_builds(replica) : room_bytes(replica)) < 0;
}

void secondary_make_room(struct replica *replica)
{
    struct sorted_index *index;

    if ((int64_t)replica_key_memory(replica) <= limit_bytes(replica))
        return;
    while ((index = first_to_yield(&replica->sorted)) != NULL && lacks_room(replica, index))
        give_up(replica, latest_of_similar(&replica->sorted, index));
}

bool secondary_end_futile_build(struct replica *replica)
{
    const int64_t room = room_for_builds(replica);

    for (unsigned i = 0; i < replica->sorted.sets.count; i++) {
        struct sorted_index *index = sorted_at(&replica->sorted, i);

        if (sorted_is_secondary(index) && index->state == SORTED_BUILDING &&
            index->set.names.count > 0 &&
            (int64_t)(full_size(replica, index) - names_memory(&index->set.names)) > room) {
            give_up(replica, index);
            return true;
        }
    }
    return false;
}

/* The estimate may be far too high, so twice the memory that has proved too little is tried too. */
void secondary_retry(struct replica *replica, struct sorted_index *index)
{
    const struct secondary_shortage *shortage = &index->shortage;
    const uint64_t waited_ms = replica->env->now_ms - shortage->since_ms;
    uint64_t enough;

    assert(index->state == SORTED_TOO_LARGE);
    index->needed_bytes =
        scaled(shortage->needed_bytes, secondary_records(replica, index), shortage->records);
    enough =
        MIN(index->needed_bytes + index->needed_bytes / MARGIN_PART, 2 * shortage->failed_bytes);
    if (waited_ms >= TRY_ANYWAY_MS ||
        (waited_ms >= shortage->pause_ms && room_for_builds(replica) >= (int64_t)enough))
        sorted_begin_build(replica, index);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the loop's secondary indexes in step with the epoch's declarations, and reports on them. */
#include "node/metrics/metrics.h"
#include "node/replica/private.h"

static struct sorted_name name_of(const struct declared_index *declared, bool registers)
{
    return (struct sorted_name){declared_bucket(declared), registers, declared_fields(declared)};
}

struct sorted_index *secondary_find(const struct replica *replica, struct sorted_name name)
{
    struct sorted_set *set = sorted_sets_find(&replica->sorted.sets, name);

    assert(name.fields.size > 0);
    return set ? CONTAINER_OF(set, struct sorted_index, set) : NULL;
}

void secondary_enter_epoch(struct replica *replica)
{
    const struct indexes *declared = &replica->cluster->epoch->indexes;
    struct sorted_indexes *sorted = &replica->sorted;

    for (unsigned i = 0; i < sorted->sets.count; i++)
        sorted_at(sorted, i)->declared = 0;
    for (unsigned i = 0; i < declared->count; i++) {
        sorted_find_or_add(replica, name_of(&declared->at[i], false))->declared = i + 1;
        sorted_find_or_add(replica, name_of(&declared->at[i], true))->declared = i + 1;
    }
    for (unsigned i = sorted->sets.count; i-- > 0;) {
        if (sorted_is_secondary(sorted_at(sorted, i)) && sorted_at(sorted, i)->declared == 0)
            sorted_drop(replica, i);
    }
}

/* --- store/state --- */

/* The store may open before the loop learns its epoch, and loads only the sets that exist by then.
 * The entries have the form of sorted_list, with 0 as the time of the last use. */
void secondary_save(const struct replica *replica, struct buffer *saved)
{
    for (unsigned i = 0; i < replica->sorted.sets.count; i++) {
        const struct sorted_index *index = sorted_at(&replica->sorted, i);

        if (!sorted_is_secondary(index))
            continue;
        buffer_append_u64(saved, 0);
        sorted_name_encode(index->set.name, saved);
    }
}

void secondary_load(struct replica *replica, struct bytes saved)
{
    struct reader reader = {.rest = saved};

    while (reader.rest.size > 0) {
        struct sorted_name name;

        (void)reader_u64(&reader);
        name = sorted_name_read(&reader);
        if (reader.failed || name.bucket.size == 0)
            return;
        if (name.fields.size > 0)
            (void)sorted_find_or_add(replica, name);
    }
}

/* --- readiness at all loops --- */

/* The loops name an index by its place in the epoch. A drop shifts the places, so until the next
 * reports of the other loops, a query may choose another of the indexes that fit. */
static unsigned bit_of(const struct sorted_index *index)
{
    assert(index->declared > 0 && index->declared <= INDEXES_MAX);
    return 2 * (index->declared - 1) + index->set.name.registers;
}

void secondary_note_other_loops(struct replica *replica, const struct loop_status *loops)
{
    const struct node_config *config = &replica->env->config;

    for (unsigned word = 0; word < ARRAY_SIZE(loops->unready_indexes); word++) {
        uint64_t bits = 0;

        for (unsigned i = 0; i < config->loops; i++)
            bits |= i == config->loop ? 0 : loops[i].unready_indexes[word];
        replica->sorted.unready_elsewhere[word] = bits;
    }
}

bool secondary_is_ready(const struct replica *replica, struct sorted_name name)
{
    const struct sorted_index *index = secondary_find(replica, name);
    const unsigned bit = bit_of(index);

    return index->state == SORTED_READY &&
           !(replica->sorted.unready_elsewhere[bit / 64] >> bit % 64 & 1);
}

struct indexes secondary_list_ready(const struct replica *replica, struct bytes bucket,
                                    bool registers)
{
    const struct indexes *declared = &replica->cluster->epoch->indexes;
    struct indexes ready = {0};

    for (unsigned i = 0; i < declared->count; i++) {
        if (bytes_equal(declared_bucket(&declared->at[i]), bucket) &&
            secondary_is_ready(replica, name_of(&declared->at[i], registers)))
            (void)indexes_add(&ready, &declared->at[i]);
    }
    return ready;
}

/* --- reports --- */

static void add_to_report(const struct replica *replica, const struct sorted_index *index,
                          struct secondary_report *report)
{
    const bool is_too_large = index->state == SORTED_TOO_LARGE;

    if (is_too_large || report->state == SORTED_READY)
        report->state = index->state;
    report->percent = is_too_large ? 0 : MIN(report->percent, sorted_percent(replica, index));
    report->bytes += is_too_large ? index->needed_bytes : names_memory(&index->set.names);
    report->counts.entries += index->set.counts.entries;
    report->counts.without_term += index->set.counts.without_term;
    report->counts.too_many_terms += index->set.counts.too_many_terms;
}

struct secondary_report secondary_report(const struct replica *replica,
                                         const struct declared_index *declared)
{
    struct secondary_report report = {.state = SORTED_READY, .percent = 100};

    for (unsigned registers = 0; registers < 2; registers++) {
        const struct sorted_index *index = secondary_find(replica, name_of(declared, registers));

        assert(index);
        add_to_report(replica, index, &report);
    }
    return report;
}

void secondary_observe(const struct replica *replica, struct loop_status *status)
{
    for (unsigned i = 0; i < replica->sorted.sets.count; i++) {
        const struct sorted_index *index = sorted_at(&replica->sorted, i);

        if (!sorted_is_secondary(index))
            continue;
        status->secondary_bytes += names_memory(&index->set.names);
        status->secondary_building += index->state == SORTED_BUILDING;
        status->secondary_dropped += index->state == SORTED_TOO_LARGE;
        if (index->state != SORTED_READY && index->declared > 0)
            status->unready_indexes[bit_of(index) / 64] |= UINT64_C(1) << bit_of(index) % 64;
        if (index->state == SORTED_TOO_LARGE)
            sorted_note_dropped(index, &status->dropped_secondary);
    }
}

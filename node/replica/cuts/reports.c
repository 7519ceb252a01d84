/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replica/cuts/reports.h"

#include "node/replica/replica.h"
#include "node/store/places.h"
#include "proto/base/memory.h"
#include "proto/wire/choice.h"
#include "proto/wire/formers.h"

enum {
    REPORTED_SLOTS = 1 << 17,
    BATCH_MAX = 256,
    READY_BYTES = 4 << 20, /* it includes the last reply, until the backup has confirmed that */
};

struct waiting_report {
    struct store_place place;
    uint32_t name_size;
    bool is_home;
};

struct report_read {
    struct replica_op op;
    struct waiting_report report;
    struct buffer former; /* empty if the record is in a bucket that was not chosen */
};

/* Its reads end in any order, so their results wait here for the last one. */
struct report_batch {
    struct replica *replica;
    struct reports *reports; /* NULL once the cut has ended */
    unsigned count, under_way;
    struct report_read reads[];
};

/* --- adding --- */

static size_t slot_count(const struct replica *replica)
{
    const unsigned knob = replica->env->config.cut_reported_max;

    return knob ? knob : REPORTED_SLOTS;
}

/* Returns false if the register is known to have a report. */
static bool note_reported(struct replica *replica, struct reports *reports, struct store_key key)
{
    uint64_t hash, *slot;

    if (!key.nameless)
        store_set_fingerprint(replica->store, &key);
    hash = map_key(prng_mix(key.position) ^ key.fingerprint);
    if (!reports->reported)
        reports->reported = mem_alloc(slot_count(replica) * sizeof(*reports->reported));
    slot = &reports->reported[hash % slot_count(replica)];
    if (*slot == hash)
        return false;
    *slot = hash;
    return true;
}

void reports_add(struct replica *replica, struct reports *reports, const struct store_key *key,
                 bool is_home)
{
    struct waiting_report report = {.is_home = is_home};

    if (!note_reported(replica, reports, *key) && !is_home)
        return;
    if (!store_keep_place(replica->store, key, &report.place)) {
        reports->failed = true;
        return;
    }
    assert(report.place.sizes > 0 || !key->nameless);
    report.name_size = report.place.sizes > 0 ? 0 : (uint32_t)key->key.size;
    buffer_append(&reports->waiting, &report, sizeof(report));
    buffer_append(&reports->waiting, key->key.data, report.name_size);
    reports->added++;
}

size_t reports_waiting_bytes(const struct reports *reports)
{
    return reports->waiting.size - reports->waiting_from;
}

uint64_t reports_memory(const struct replica *replica, const struct reports *reports)
{
    return reports->waiting.capacity + reports->ready.capacity +
           (reports->reported ? slot_count(replica) * sizeof(*reports->reported) : 0);
}

/* Returns the name, which is empty unless the register was absent. */
static struct bytes take_waiting(struct reports *reports, struct waiting_report *ret_report)
{
    const uint8_t *at = reports->waiting.data + reports->waiting_from;

    assert(reports_waiting_bytes(reports) >= sizeof(*ret_report));
    memcpy(ret_report, at, sizeof(*ret_report));
    reports->waiting_from += sizeof(*ret_report) + ret_report->name_size;
    return bytes_of(at + sizeof(*ret_report), ret_report->name_size);
}

/* The lost places may all belong to another cut, such as that of a backup which was killed. */
void reports_check_places(const struct replica *replica, struct reports *reports)
{
    struct waiting_report report;

    if (reports->place_losses == store_place_losses(replica->store))
        return;
    reports->place_losses = store_place_losses(replica->store);
    for (size_t at = reports->waiting_from; at < reports->waiting.size && !reports->failed;
         at += sizeof(report) + report.name_size) {
        memcpy(&report, reports->waiting.data + at, sizeof(report));
        reports->failed = store_place_is_lost(replica->store, &report.place);
    }
}

/* --- reading ahead --- */

static void free_batch(struct report_batch *batch)
{
    for (unsigned i = 0; i < batch->count; i++)
        buffer_fini(&batch->reads[i].former);
    mem_free(batch);
}

static void end_batch(struct report_batch *batch)
{
    struct reports *reports = batch->reports;

    for (unsigned i = 0; reports && i < batch->count; i++, reports->read++) {
        const struct buffer *former = &batch->reads[i].former;

        if (former->size == 0)
            continue;
        buffer_append_u64(&reports->ready, reports->read);
        buffer_append_u32(&reports->ready, (uint32_t)former->size);
        buffer_append(&reports->ready, former->data, former->size);
    }
    if (reports)
        reports->batch = NULL;
    (void)map_remove(&batch->replica->cuts.batches, (uintptr_t)batch);
    free_batch(batch);
}

/* An erased record was added without its name, so it may be of any bucket. */
static void make_former(const struct report_batch *batch, struct report_read *read,
                        struct bytes name, struct bytes record)
{
    const struct former_source source = {.member = batch->replica->env->config.node_id,
                                         .choice = batch->reports->choice,
                                         .name = name,
                                         .record = record,
                                         .is_home = read->report.is_home};

    if (source.is_home || choice_has_register(source.choice, name))
        batch->reports->failed |= !former_append(&read->former, &source);
}

static void take_record(void *owner, struct replica_op *op, int outcome,
                        const struct store_record *found)
{
    struct report_read *read = CONTAINER_OF(op, struct report_read, op);
    struct report_batch *batch = owner;

    if (batch->reports && outcome != 0)
        batch->reports->failed = true;
    else if (batch->reports && store_key_is_register(&found->key))
        make_former(batch, read, found->key.key, found->object);
    store_release_place(batch->replica->store, &read->report.place);
    assert(batch->under_way > 0);
    if (--batch->under_way == 0)
        end_batch(batch);
}

bool reports_want_reading(const struct reports *reports)
{
    return !reports->batch && reports->read < reports->added && reports->ready.size < READY_BYTES;
}

void reports_read_ahead(struct replica *replica, struct reports *reports)
{
    const unsigned count = (unsigned)MIN(reports->added - reports->read, BATCH_MAX);
    struct report_batch *batch = mem_alloc(sizeof(*batch) + count * sizeof(*batch->reads));

    assert(reports_want_reading(reports));
    *batch = (struct report_batch){.replica = replica, .reports = reports};
    reports->batch = batch;
    map_set(&replica->cuts.batches, (uintptr_t)batch, batch);
    for (size_t bytes = reports->ready.size; batch->count < count && bytes < READY_BYTES;) {
        struct report_read *read = &batch->reads[batch->count++];
        const struct bytes name = take_waiting(reports, &read->report);

        bytes += name.size + store_place_size(&read->report.place);
        if (read->report.place.sizes == 0) {
            make_former(batch, read, name, bytes_of(NULL, 0));
            continue;
        }
        read->op =
            (struct replica_op){.place = &read->report.place, .run = take_record, .owner = batch};
        batch->under_way++;
        replica_begin(replica, &read->op);
    }
    if (reports->waiting_from >= reports_waiting_bytes(reports)) {
        buffer_consume(&reports->waiting, reports->waiting_from);
        reports->waiting_from = 0;
    }
    if (batch->under_way == 0)
        end_batch(batch);
}

/* --- fetching --- */

/* Returns the number of the next ready report, or else that of the first one that is not ready. */
static uint64_t next_number(const struct reports *reports, struct reader ready)
{
    return ready.rest.size > 0 ? reader_u64(&ready) : reports->read;
}

static struct bytes take_ready(struct reader *ready)
{
    (void)reader_u64(ready);
    return reader_bytes(ready, reader_u32(ready));
}

bool reports_fetch(struct reports *reports, uint64_t *mark, uint64_t goal, size_t size_max,
                   struct buffer *formers)
{
    struct reader ready = {.rest = buffer_bytes(&reports->ready)};

    assert(!reports->failed);
    if (*mark < reports->fetched || *mark > reports->read)
        return false;
    reports->fetched = *mark;
    while (next_number(reports, ready) < *mark)
        (void)take_ready(&ready);
    buffer_consume(&reports->ready, reports->ready.size - ready.rest.size);
    ready.rest = buffer_bytes(&reports->ready);
    while (ready.rest.size > 0 && next_number(reports, ready) < goal && formers->size < size_max) {
        const struct bytes former = take_ready(&ready);

        buffer_append(formers, former.data, former.size);
    }
    *mark = next_number(reports, ready);
    return true;
}

void reports_fini(struct replica *replica, struct reports *reports)
{
    struct waiting_report report;

    if (reports->batch)
        reports->batch->reports = NULL;
    while (reports_waiting_bytes(reports) > 0) {
        (void)take_waiting(reports, &report);
        store_release_place(replica->store, &report.place);
    }
    buffer_fini(&reports->waiting);
    buffer_fini(&reports->ready);
    mem_free(reports->reported);
}

void reports_free_batches(struct map *batches)
{
    MAP_FOR_EACH (struct report_batch, batch, batches)
        free_batch(batch);
    map_fini(batches);
}

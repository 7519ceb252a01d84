/* SPDX-License-Identifier: Apache-2.0
 *
 * The end of recovery. Once the whole log is read, decides for each damaged place whether it is a
 * torn tail, a hole from a machine crash or corruption, and opens the store. */
#include "node/store/recovery/recovery.h"
#include "proto/base/memory.h"

#include <inttypes.h>
#include <stdlib.h>

static int compare_files(const void *a, const void *b)
{
    uint64_t left = ((const struct file *)a)->id, right = ((const struct file *)b)->id;

    return left < right ? -1 : left > right;
}

struct file *store_recovery_file(struct store_recovery *recovery, uint64_t id)
{
    struct file wanted = {.id = id};

    if (recovery->file_count == 0)
        return NULL;
    return bsearch(&wanted, recovery->files, recovery->file_count, sizeof(wanted), compare_files);
}

static bool voided(const struct store_recovery *recovery, uint64_t id)
{
    struct reader reader = {.rest = buffer_bytes(&recovery->voided)};

    while (reader.rest.size >= 8) {
        if (reader_u64(&reader) == id)
            return true;
    }
    return false;
}

/* Tells the writer which segments are void although the newest list still names them. Compaction
 * must keep their LOG_VOID records. */
static void note_voids(struct store *store)
{
    struct store_recovery *recovery = store->recovery;
    struct reader reader = {.rest = buffer_bytes(&recovery->listed)};

    while (reader.rest.size >= LOG_LISTED_SIZE) {
        uint64_t id = reader_u64(&reader);

        (void)reader_u64(&reader);
        if (voided(recovery, id))
            store_writer_note_void(&store->writer, id);
    }
}

static void report_damage(struct store *store, enum store_fault fault, uint64_t segment,
                          uint64_t offset, uint64_t size)
{
    assert(store->recovery);
    if (fault == STORE_FAULT_TORN || fault == STORE_FAULT_HOLE)
        store->torn_bytes += size;
    else if (fault != STORE_FAULT_SUPERSEDED)
        store->corrupt_bytes += size;
    if (fault == STORE_FAULT_RANGE || fault == STORE_FAULT_MISSING)
        store->lost_keys = true;
    if (!store->options.read_only)
        return;
    if (store->damage_count == store->damage_capacity) {
        store->damage_capacity = MAX(16U, store->damage_capacity * 2);
        store->damage = mem_resize(store->damage, store->damage_capacity, sizeof(*store->damage));
    }
    store->damage[store->damage_count++] =
        (struct store_damage){.fault = fault, .segment = segment, .offset = offset, .size = size};
}

static void report_missing(struct store *store, uint64_t segment, uint64_t size)
{
    struct store_recovery *recovery = store->recovery;

    if (recovery->missing_count++ == 0)
        recovery->missing = segment;
    report_damage(store, STORE_FAULT_MISSING, segment, 0, size);
}

static void tell_missing(const struct store *store, struct effects *effects)
{
    const struct store_recovery *recovery = store->recovery;

    if (recovery->missing_count == 0 || store->options.read_only)
        return;
    effects_log(effects, LOG_ERROR,
                "store-incomplete missing=%u first=%016" PRIx64 ".log hint=\"files of the log are "
                "gone, and records with them: this node fetches them from its peers. "
                "Keep their stores, and find out what removed these files\"",
                recovery->missing_count, recovery->missing);
}

/* Reports the newest synced segment if its file is missing. No list can reveal that, because none
 * names the segments that are newer than `lister`. A synced segment is never given up before a
 * chunk says that a later one is synced. */
static void judge_newest(struct store *store)
{
    const struct store_recovery *recovery = store->recovery;
    uint64_t newest = recovery->synced_segment;

    if (recovery->synced_offset > 0 && newest > recovery->lister &&
        !store_recovery_file(store->recovery, newest))
        report_missing(store, newest, recovery->synced_offset);
}

/* Decides which files are in use. A file is superseded if the newest list of segments omits it, or
 * if a LOG_VOID record names it. The list says nothing about segments that are newer than
 * itself. */
static void judge_files(struct store *store)
{
    struct store_recovery *recovery = store->recovery;
    struct reader reader = {.rest = buffer_bytes(&recovery->listed)};

    while (reader.rest.size >= LOG_LISTED_SIZE) {
        uint64_t id = reader_u64(&reader), end = reader_u32(&reader), loose = reader_u32(&reader);
        struct file *file = store_recovery_file(recovery, id);

        recovery->segment_max = MAX(recovery->segment_max, id);
        if (file) {
            /* A file that is gone, but that the checkpoint knows, is judged below. */
            file->listed = true;
            file->listed_end = end;
            file->holed = loose > 0;
            file->hole = end - MIN(end, loose);
        } else if (end > 0 && !voided(recovery, id)) {
            report_missing(store, id, end);
        }
    }
    reader.rest = buffer_bytes(&recovery->voided);
    while (reader.rest.size >= 8)
        recovery->segment_max = MAX(recovery->segment_max, reader_u64(&reader));
    for (unsigned i = 0; i < recovery->file_count; i++) {
        struct file *file = &recovery->files[i];

        file->superseded = (file->id < recovery->lister && !file->listed) ||
                           voided(recovery, file->id) ||
                           (file->absent && file->listed && file->listed_end == 0);
        if (file->absent && !file->superseded) {
            report_missing(store, file->id, file->size);
            store_segments_find(&store->segments, file->id)->lost_keys = true;
        }
    }
}

static void unlink_unused(const struct store *store, uint64_t id, struct effects *effects)
{
    if (!store->options.read_only) {
        effects_add(effects, &(struct effect){.kind = EFFECT_DISK_UNLINK, .file = id},
                    bytes_of(NULL, 0));
    }
}

/* Drops the superseded segments, and the entries that point into them. Their records were copied or
 * are dead, so they must not count. */
static void drop_superseded(struct store *store, struct effects *effects)
{
    struct store_recovery *recovery = store->recovery;
    struct index_cursor cursor = {0};
    struct entry *entry;
    bool any = false;

    for (unsigned i = 0; i < recovery->file_count; i++)
        any |= recovery->files[i].superseded;
    if (!any)
        return;
    while ((entry = store_index_next(&store->index, &cursor)) != NULL) {
        if (store_recovery_file(recovery, entry->segment)->superseded) {
            store_state_drop(store, entry);
            store_index_step_back(&cursor);
        }
    }
    for (unsigned i = 0; i < recovery->file_count; i++) {
        if (!recovery->files[i].superseded)
            continue;
        store_segments_remove(&store->segments, recovery->files[i].id);
        if (!recovery->files[i].absent)
            unlink_unused(store, recovery->files[i].id, effects);
    }
}

static bool is_synced(const struct store_recovery *recovery, uint64_t segment, uint64_t offset)
{
    return segment < recovery->synced_segment ||
           (segment == recovery->synced_segment && offset < recovery->synced_offset);
}

/* A machine crash may take any part of the unsynced writes, and leave later ones. Such holes are no
 * corruption, now or at later starts. */
static bool is_hole(const struct store *store, struct file *file, uint64_t offset)
{
    const struct store_recovery *recovery = store->recovery;
    bool fresh =
        store->options.machine_crashed && recovery->ours && !is_synced(recovery, file->id, offset);

    if (!fresh && (!file->holed || offset < file->hole))
        return false;
    file->hole = file->holed ? MIN(file->hole, offset) : offset;
    file->holed = true;
    return true;
}

/* Returns whether damage at this place is an unfinished write, which it can be only at the very end
 * of the log. Damage before a valid chunk, or before a place that is known to be synced, is
 * corruption. */
static bool is_torn_tail(const struct store_recovery *recovery, unsigned index, uint64_t offset)
{
    const struct file *file = &recovery->files[index];

    assert(index < recovery->file_count);
    if (file->has_chunk && file->last_chunk > offset)
        return false;
    for (unsigned i = index + 1; i < recovery->file_count; i++) {
        if (recovery->files[i].has_chunk || (!recovery->ours && recovery->files[i].damaged_to > 0))
            return false;
    }
    return !is_synced(recovery, file->id, offset);
}

static void judge_bad_range(struct store *store, const struct bad_range *range)
{
    struct store_recovery *recovery = store->recovery;
    struct file *file = &recovery->files[range->file];
    struct entry *entry;
    enum store_fault fault = range->record ? STORE_FAULT_RECORD : STORE_FAULT_RANGE;

    assert(range->file < recovery->file_count);
    if (file->superseded || (file->listed && range->offset >= file->listed_end)) {
        fault = STORE_FAULT_SUPERSEDED;
    } else if (is_hole(store, file, range->offset)) {
        fault = STORE_FAULT_HOLE;
        file->end = MAX(file->end, range->offset + range->size);
    } else if (!file->listed && is_torn_tail(recovery, range->file, range->offset)) {
        fault = STORE_FAULT_TORN;
        file->end = MIN(file->end, range->offset);
    } else {
        file->end = MAX(file->end, range->offset + range->size);
    }
    report_damage(store, fault, file->id, range->offset, range->size);
    if (fault == STORE_FAULT_RANGE)
        store_segments_find(&store->segments, file->id)->lost_keys = true;
    if (fault != STORE_FAULT_RECORD)
        return;
    store_mend_mark_segment(store, store_segments_find(&store->segments, file->id));
    entry = store_state_find(store, &range->header.record.key);
    if (!entry || entry->sequence < range->header.sequence) {
        struct log_record unreadable = range->header;

        unreadable.kind = LOG_UNREADABLE;
        unreadable.compressed = false;
        store_state_set(store, &unreadable, file->id, range->offset);
    } else if (entry->segment == file->id && entry->offset == range->offset) {
        store_state_mark_unreadable(store,
                                    entry); /* The checkpoint dates from before the damage. */
    }
}

/* Reports the bytes that are missing at the end of a segment, where the file looks as if they were
 * never written, and sets the segment's size and valid end. */
static void judge_end(struct store *store, struct file *file)
{
    struct store_recovery *recovery = store->recovery;
    uint64_t seen = MAX(file->end, file->damaged_to);
    uint64_t expected = file->listed ? file->listed_end : 0;
    struct segment *segment = store_segments_find(&store->segments, file->id);

    assert(segment && !file->superseded);
    if (!file->listed && file->id == recovery->synced_segment)
        expected = recovery->synced_offset;
    if (seen < expected && is_hole(store, file, seen)) {
        report_damage(store, STORE_FAULT_HOLE, file->id, seen, expected - seen);
    } else if (seen < expected) {
        report_damage(store, STORE_FAULT_RANGE, file->id, seen, expected - seen);
        segment->lost_keys = true;
    }
    store->segments.size -= segment->size - seen;
    segment->size = seen;
    segment->dictionaries = UINT32_MAX; /* not known until the scrub has read it */
    segment->end = file->listed ? expected : MAX(file->end, expected);
    segment->loose = file->holed ? segment->end - MIN(segment->end, file->hole) : 0;
}

/* Records behind a segment's valid end should have been written again. If one was not, the process
 * died between a failed sync and the end of the repetition. The record may then exist only in the
 * page cache. */
static void judge_tails(struct store *store)
{
    struct store_recovery *recovery = store->recovery;
    struct index_cursor cursor = {0};
    const struct entry *entry;
    bool any = false;

    for (unsigned i = 0; i < recovery->file_count; i++) {
        const struct file *file = &recovery->files[i];

        any |= file->listed && !file->superseded && file->last_record >= file->listed_end;
    }
    while (any && (entry = store_index_next(&store->index, &cursor)) != NULL) {
        const struct file *file = store_recovery_file(recovery, entry->segment);

        if (!file->listed || entry->offset < file->listed_end)
            continue;
        store_segments_find(&store->segments, file->id)->doubtful = true;
        store->lost_keys = true;
    }
}

/* Marks the entries as unreadable whose files are gone or cut short. A checkpoint still knows these
 * records, and with their hashes in the Merkle tree, no comparison would fetch them again. */
static void judge_entries(struct store *store)
{
    struct index_cursor cursor = {0};
    struct entry *entry;

    while (store->lost_keys && (entry = store_index_next(&store->index, &cursor)) != NULL) {
        const struct file *file = store_recovery_file(store->recovery, entry->segment);

        if (file->absent || (uint64_t)entry->offset + entry_disk_size(entry) > file->size)
            store_state_mark_unreadable(store, entry);
    }
}

/* Drops the entries of removals, now that all records which they hide have been seen. */
static void drop_erased(struct store *store)
{
    struct index_cursor cursor = {0};
    struct entry *entry;

    while ((entry = store_index_next(&store->index, &cursor)) != NULL) {
        if (entry->flags & ENTRY_ERASED) {
            store_state_drop(store, entry);
            store_index_step_back(&cursor);
        }
    }
}

/* Removes all checkpoints except the one that was loaded, and takes over its state. */
static void judge_checkpoints(struct store *store, struct effects *effects)
{
    struct store_recovery *recovery = store->recovery;
    const struct store_load *load = &recovery->load;
    struct store_checkpoint *checkpoint = &store->checkpoint;

    assert(checkpoint->state == CHECKPOINT_IDLE);
    checkpoint->file = MAX(STORE_CHECKPOINT, load->newest);
    for (unsigned i = 0; i < recovery->checkpoint_count; i++) {
        if (!load->found || recovery->checkpoints[i] != load->file)
            unlink_unused(store, recovery->checkpoints[i], effects);
    }
    for (unsigned i = 0; i < recovery->file_count; i++) {
        store->writer.appended +=
            recovery->files[i].end - MIN(recovery->files[i].from, recovery->files[i].end);
    }
    if (!load->found)
        return;
    checkpoint->former = load->file;
    store->from_checkpoint = true;
    store->corrupt_bytes += load->corrupt_bytes;
    store->lost_keys |= (load->flags & CHECKPOINT_LOST_KEYS) != 0;
    checkpoint->former_size = load->end;
}

void store_recovery_judge(struct store *store, struct effects *effects)
{
    struct store_recovery *recovery = store->recovery;
    struct store_writer *writer = &store->writer;

    assert(recovery->file == recovery->file_count);
    assert(writer->last_number == 0);
    judge_files(store);
    judge_newest(store);
    tell_missing(store, effects);
    drop_superseded(store, effects);
    for (unsigned i = 0; i < recovery->bad_range_count; i++)
        judge_bad_range(store, &recovery->bad_ranges[i]);
    for (unsigned i = 0; i < recovery->file_count; i++) {
        if (!recovery->files[i].superseded && !recovery->files[i].absent)
            judge_end(store, &recovery->files[i]);
    }
    judge_tails(store);
    drop_erased(store);
    judge_entries(store);
    store_sorted_opened(store, store->lost_keys || store->corrupt_bytes > 0);
    judge_checkpoints(store, effects);
    store->lost_keys |= store->refused;
    store->mending |= store->lost_keys || store->corrupt_bytes > 0;
    note_voids(store);
    writer->next_sequence = MAX(recovery->sequence_max + 1, store->options.purged_below);
    store_mend_mark_unconfirmed(store);
    writer->next_chunk = recovery->chunk_max + 1;
    writer->next_segment = recovery->segment_max + 1;
    /* The writer must add a chunk unless the log already states that all of it is synced, and where
     * it has holes. */
    writer->announced = is_synced(recovery, recovery->last_segment, recovery->last_offset) &&
                        !store->options.machine_crashed;
    writer->synced_segment = writer->next_segment;
    writer->synced_offset = 0;
    store->compaction.look = true;
    store->recovery = NULL;
    store_recovery_free(recovery);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/recovery/recovery.h"

#include "proto/base/memory.h"

#include <stdlib.h>

enum {
    AGAIN_MS = 500,     /* the pause before a refused read is repeated */
    TELL_MS = 60 * 1000 /* the pause between two log lines about refused reads */
};

void store_recovery_free(struct store_recovery *recovery)
{
    if (!recovery)
        return;
    for (unsigned i = 0; i < recovery->bad_range_count; i++)
        mem_free(recovery->bad_ranges[i].name);
    mem_free(recovery->bad_ranges);
    map_fini(&recovery->bad_positions);
    mem_free(recovery->files);
    mem_free(recovery->checkpoints);
    store_load_fini(&recovery->load);
    store_scan_fini(&recovery->scan);
    buffer_fini(&recovery->listed);
    buffer_fini(&recovery->voided);
    mem_free(recovery);
}

static struct bad_range *add_bad_range(struct store_recovery *recovery, uint64_t offset,
                                       uint64_t size)
{
    struct file *file = &recovery->files[recovery->file];
    struct bad_range *added;

    assert(recovery->file < recovery->file_count);
    if (recovery->bad_range_count == recovery->bad_range_capacity) {
        recovery->bad_range_capacity = MAX(16U, recovery->bad_range_capacity * 2);
        recovery->bad_ranges = mem_resize(recovery->bad_ranges, recovery->bad_range_capacity,
                                          sizeof(*recovery->bad_ranges));
    }
    file->damaged_to = MAX(file->damaged_to, offset + size);
    added = &recovery->bad_ranges[recovery->bad_range_count++];
    *added = (struct bad_range){.file = recovery->file, .offset = offset, .size = size};
    return added;
}

static void add_bad_record(struct store_recovery *recovery, const struct scan_item *item)
{
    struct bad_range *added = add_bad_range(recovery, item->offset, item->size);
    struct store_key *key = &added->header.record.key;

    assert(item->object_damaged);
    added->record = true;
    added->header = item->record;
    added->header.record.object = bytes_of(NULL, 0);
    added->name = mem_alloc(key->bucket.size + key->key.size);
    if (key->bucket.size)
        memcpy(added->name, key->bucket.data, key->bucket.size);
    if (key->key.size)
        memcpy(added->name + key->bucket.size, key->key.data, key->key.size);
    if (!map_get(&recovery->bad_positions, key->position | 1))
        map_set(&recovery->bad_positions, key->position | 1, recovery);
    key->bucket.data = added->name;
    key->key.data = added->name + key->bucket.size;
}

static void believe_synced(struct store_recovery *recovery, uint64_t segment, uint64_t offset)
{
    if (segment < recovery->synced_segment ||
        (segment == recovery->synced_segment && offset <= recovery->synced_offset))
        return;
    recovery->synced_segment = segment;
    recovery->synced_offset = offset;
}

static void believe_chunk(struct store_recovery *recovery, const struct log_chunk *chunk,
                          uint64_t offset)
{
    struct file *file = &recovery->files[recovery->file];

    file->has_chunk = true;
    file->last_chunk = offset;
    recovery->chunk_max = MAX(recovery->chunk_max, chunk->number);
    /* Before its first sync, a run can only claim that older segments are synced. These may have
     * holes, which only its list of segments names. So that claim counts only in the chunk that has
     * the list. */
    if (chunk->synced_offset > 0 || offset == 0)
        believe_synced(recovery, chunk->synced_segment, chunk->synced_offset);
}

/* An opening chunk is believed only together with its list of segments, because its header may be
 * all that was written. */
static void take_chunk(struct store_recovery *recovery, const struct scan_item *item)
{
    assert(item->kind == SCAN_CHUNK);
    recovery->ours = true;
    recovery->opening = item->chunk;
    if (item->offset > 0)
        believe_chunk(recovery, &item->chunk, item->offset);
}

static void take_segment_list(struct store_recovery *recovery, const struct log_record *record)
{
    assert(record->kind == LOG_SEGMENTS);
    believe_chunk(recovery, &recovery->opening, 0);
    if (recovery->scan.segment <= recovery->lister)
        return; /* The checkpoint has a newer list. */
    recovery->lister = recovery->scan.segment;
    buffer_clear(&recovery->listed);
    buffer_append(&recovery->listed, record->record.object.data, record->record.object.size);
}

/* Replays a key's record. The highest sequence number wins, and of two copies of one record the
 * later one in the log. */
static void take_key(struct store *store, const struct scan_item *item)
{
    const struct log_record *record = &item->record;
    struct entry *entry = store_state_find(store, &record->record.key);

    assert(!item->object_damaged);
    store->recovery->files[store->recovery->file].last_record = item->offset;
    if (store_load_covers(&store->recovery->load, record->record.key.position,
                          store->recovery->scan.segment, item->offset))
        store_sorted_replay(store, record);
    else if (!entry || entry->sequence <= record->sequence)
        store_state_set(store, record, store->recovery->scan.segment, item->offset);
}

/* Replays the removal of one key. In the log, a removal lies behind the records that it hides. But
 * it gets an entry until recovery ends, so that a repeated write or a damaged record cannot bring
 * the key back. */
static void remove_key(struct store *store, const struct store_key *key,
                       const struct scan_item *item)
{
    struct entry *entry = store_state_find(store, key);
    const struct entry removal = {
        .position = key->position,
        .sequence = item->record.sequence & INDEX_SEQUENCE_MAX,
        .flags = key->space == STORE_HINT ? ENTRY_ERASED | ENTRY_HINT : ENTRY_ERASED,
        .fingerprint = store_state_fingerprint(store, key),
        .segment = (uint32_t)store->recovery->scan.segment,
        .offset = (uint32_t)item->offset,
        .sizes = item->record.size & INDEX_SIZE_MAX,
    };

    if (entry && entry->sequence > removal.sequence)
        return;
    /* Compaction may have copied many removals that hide nothing any more. They get no entry. */
    if (!entry && removal.sequence < store->recovery->sequence_max &&
        !map_get(&store->recovery->bad_positions, key->position | 1))
        return;
    if (entry)
        store_state_drop(store, entry);
    (void)store_index_add(&store->index, &removal);
}

static void take_removal(struct store *store, const struct scan_item *item)
{
    struct reader reader = {.rest = item->record.record.object};
    struct store_key key = {.nameless = true};

    assert(log_is_removal(item->record.kind));
    store->recovery->files[store->recovery->file].last_record = item->offset;
    store_segments_find(&store->segments, store->recovery->scan.segment)->removals += item->size;
    if (item->record.kind == LOG_ERASE)
        remove_key(store, &item->record.record.key, item);
    while (reader.rest.size >= LOG_PURGED_SIZE) {
        key.position = reader_u64(&reader);
        key.fingerprint = reader_u32(&reader);
        remove_key(store, &key, item);
    }
}

/* Replays a record that describes the log itself: a list of segments, or of void ones. */
static void replay_segment_note(struct store_recovery *recovery, const struct log_record *record)
{
    assert(record->kind == LOG_SEGMENTS || record->kind == LOG_VOID);
    if (record->kind == LOG_SEGMENTS)
        take_segment_list(recovery, record);
    else
        buffer_append(&recovery->voided, record->record.object.data, record->record.object.size);
}

static void replay_record(struct store *store, const struct scan_item *item)
{
    struct store_recovery *recovery = store->recovery;
    const struct log_record *record = &item->record;
    bool keyed =
        record->kind < LOG_SEGMENTS || (record->kind == LOG_PURGE && !item->object_damaged);
    bool sane = record->sequence != 0 && record->sequence < INDEX_SEQUENCE_MAX &&
                record->record.key.partition < store->options.partitions;

    if (record->kind != LOG_SEGMENTS) {
        recovery->last_segment = recovery->scan.segment;
        recovery->last_offset = item->offset;
    }
    if (keyed ? !sane : item->object_damaged || record->kind > LOG_VOID) {
        (void)add_bad_range(recovery, item->offset, item->size);
        return;
    }
    if (!keyed) {
        replay_segment_note(recovery, record);
        return;
    }
    recovery->sequence_max = MAX(recovery->sequence_max, record->sequence);
    if (item->object_damaged)
        add_bad_record(recovery, item);
    else if (log_is_removal(record->kind))
        take_removal(store, item);
    else
        take_key(store, item);
}

/* Replays what has been read of the current file. Returns false if more must be read. */
static bool scan_file(struct store *store)
{
    struct store_recovery *recovery = store->recovery;
    struct file *file = &recovery->files[recovery->file];
    struct scan_item item;

    assert(recovery->scan.segment == file->id);
    do {
        store_scan_next(&recovery->scan, &item);
        if (item.kind == SCAN_RECORD && item.record.compressed && !item.object_damaged)
            item.object_damaged = !store_decompress(store, &store->codec, &item.record);
        if (item.kind == SCAN_CHUNK)
            take_chunk(recovery, &item);
        else if (item.kind == SCAN_RECORD)
            replay_record(store, &item);
        else if (item.kind == SCAN_DAMAGE)
            (void)add_bad_range(recovery, item.offset, item.size);
        else if (item.kind == SCAN_END)
            file->end = item.offset;
    } while (item.kind != SCAN_MORE && item.kind != SCAN_END);
    return item.kind == SCAN_END;
}

/* Goes on to the next file that has to be read, if there is one. */
static void begin_file(struct store *store)
{
    struct store_recovery *recovery = store->recovery;
    const struct file *file = &recovery->files[recovery->file];

    while (recovery->file < recovery->file_count && (file->absent || file->from == UINT64_MAX))
        file = &recovery->files[++recovery->file];
    if (recovery->file == recovery->file_count)
        return;
    store_scan_start(&recovery->scan, store->options.store_id, file->id, file->size,
                     SCAN_READ_SIZE);
    store_scan_skip(&recovery->scan, file->from);
}

static void emit_recovery_read(struct store *store, struct effect *read, struct effects *effects)
{
    assert(read->size > 0);
    store->recovery->tag = STORE_TAG_OWN | ++store->next_tag;
    read->kind = EFFECT_DISK_READ;
    read->to = store->recovery->tag;
    effects_add(effects, read, bytes_of(NULL, 0));
}

static void read_log(struct store *store, struct effects *effects)
{
    const struct store_scan *scan = &store->recovery->scan;
    struct effect read = {.file = scan->segment};

    store_scan_want(scan, &read.offset, &read.size);
    emit_recovery_read(store, &read, effects);
}

static void scan_log(struct store *store, struct effects *effects)
{
    struct store_recovery *recovery = store->recovery;

    assert(recovery->loaded);
    while (recovery->file < recovery->file_count) {
        if (!scan_file(store))
            break;
        recovery->file++;
        begin_file(store);
    }
    if (recovery->file == recovery->file_count) {
        store_recovery_judge(store, effects);
        return;
    }
    read_log(store, effects);
}

/* A read error does not prove damage. An index without these records would be checkpointed, and
 * compaction would then drop them. So the store stays closed. */
static void retry_read(struct store *store, uint64_t file, uint64_t offset, int error,
                       struct effects *effects)
{
    struct store_recovery *recovery = store->recovery;

    assert(error != 0);
    recovery->again_ms = store->now_ms + AGAIN_MS;
    if (recovery->told_ms != 0 && store->now_ms < recovery->told_ms + TELL_MS)
        return;
    recovery->told_ms = MAX(store->now_ms, UINT64_C(1));
    effects_log(effects, LOG_ERROR,
                "store-refused segment=%llu offset=%llu error=\"%s\" hint=\"the disk refuses to "
                "read this part of the log: the store stays closed until it does. After a failed "
                "write, that may need a new mount of the file system\"",
                (unsigned long long)file, (unsigned long long)offset, strerror(error));
}

static void load_dictionaries(struct store *store, struct effects *effects);

void store_recovery_tick(struct store *store, struct effects *effects)
{
    struct store_recovery *recovery = store->recovery;

    if (recovery->again_ms == 0 || store->now_ms < recovery->again_ms)
        return;
    recovery->again_ms = 0;
    if (recovery->has_dictionaries) {
        read_log(store, effects);
    } else {
        store_dictionaries_start(store, NULL, 0);
        load_dictionaries(store, effects);
    }
}

/* --- The beginning --- */

static void add_segment(struct store *store, const struct file *file,
                        const struct load_segment *known)
{
    struct segment *segment = store_segments_add(&store->segments, file->id, file->size);

    segment->end = known && file->absent ? known->end : segment->end;
    segment->removals = known ? known->removals : 0;
    segment->lost_keys = known && (known->flags & CHECKPOINT_SEGMENT_LOST_KEYS);
    segment->doubtful = known && (known->flags & CHECKPOINT_DOUBTFUL);
    segment->stuck = known && (known->flags & CHECKPOINT_STUCK);
    if (known && (known->flags & (CHECKPOINT_SEGMENT_BAD_RECORDS | CHECKPOINT_STUCK)))
        store_mend_mark_segment(store, segment);
}

/* Merges the files on disk with the segments that the checkpoint knows, in the order of their
 * ids. */
static void merge_files(struct store *store)
{
    struct store_recovery *recovery = store->recovery;
    const struct store_load *load = &recovery->load;
    unsigned count = recovery->file_count + load->segment_count, f = 0, k = 0, n = 0;
    struct file *merged = mem_alloc(count * sizeof(*merged));

    assert(store->segments.count == 0);
    while (f < recovery->file_count || k < load->segment_count) {
        const struct load_segment *known = k < load->segment_count ? &load->segments[k] : NULL;
        const struct file *file = f < recovery->file_count ? &recovery->files[f] : NULL;
        struct file *next = &merged[n++];

        if (known && (!file || known->id < file->id)) {
            *next = (struct file){.id = known->id, .size = known->size, .absent = true};
            k++;
        } else {
            assert(file != NULL);
            *next = *file;
            f++;
            known = known && known->id == next->id ? known : NULL;
            k += known != NULL;
        }
        if (next->id < load->replay_segment) {
            next->from = UINT64_MAX;
            next->end = known ? MIN(known->size, next->size) : 0;
        } else if (next->id == load->replay_segment) {
            next->from = load->replay_offset;
        }
        add_segment(store, next, known);
    }
    mem_free(recovery->files);
    recovery->files = merged;
    recovery->file_count = n;
}

/* Takes from the checkpoint the state that replaying the log up to its end would have given. */
static void adopt_checkpoint(struct store *store)
{
    struct store_recovery *recovery = store->recovery;
    const struct store_load *load = &recovery->load;

    assert(load->found);
    recovery->ours = true;
    believe_synced(recovery, load->cover_segment, load->cover_offset);
    recovery->sequence_max = load->next_sequence - 1;
    recovery->chunk_max = load->next_chunk - 1;
    recovery->segment_max = MAX(recovery->segment_max, load->next_segment - 1);
    if (load->segment_count > 0)
        recovery->lister = load->segments[load->segment_count - 1].id;
    for (unsigned i = 0; i < load->segment_count; i++) {
        if (load->segments[i].id == recovery->lister)
            continue;
        buffer_append_u64(&recovery->listed, load->segments[i].id);
        buffer_append_u32(&recovery->listed, load->segments[i].end);
        buffer_append_u32(&recovery->listed, load->segments[i].loose);
    }
}

/* Discards a checkpoint that does not match the log, so that the whole log is read. */
static void discard_checkpoint(struct store *store)
{
    struct store_recovery *recovery = store->recovery;
    unsigned count = recovery->file_count;

    store_load_reject(store, &recovery->load);
    store_segments_fini(&store->segments);
    store->own = store->unreadable = 0;
    recovery->file_count = 0;
    for (unsigned i = 0; i < count; i++) {
        struct file *file = &recovery->files[i];

        if (!file->absent) {
            recovery->files[recovery->file_count++] =
                (struct file){.id = file->id, .size = file->size};
        }
    }
    merge_files(store);
}

/* Begins to replay the log, after the checkpoint was loaded or none was found. */
static void begin_log(struct store *store, struct effects *effects)
{
    struct store_recovery *recovery = store->recovery;

    assert(!recovery->loaded);
    recovery->loaded = true;
    merge_files(store);
    if (recovery->load.found && !store_state_recount(store))
        discard_checkpoint(store);
    if (recovery->load.found)
        adopt_checkpoint(store);
    begin_file(store);
    scan_log(store, effects);
}

static void continue_loading(struct store *store, struct effects *effects)
{
    struct effect read = {0};

    if (store_load_next(store, &store->recovery->load, &read))
        emit_recovery_read(store, &read, effects);
    else
        begin_log(store, effects);
}

/* Dictionaries are loaded first, because the replay of the log has to decompress records. */
static void load_dictionaries(struct store *store, struct effects *effects)
{
    const struct dictionary_file *refused;
    struct effect read;

    if (store_dictionaries_next_read(store, &read)) {
        emit_recovery_read(store, &read, effects);
        return;
    }
    refused = store_dictionaries_refused(store);
    if (refused && !store->options.read_only) {
        retry_read(store, refused->id, 0, refused->error, effects);
        return;
    }
    store->refused |= refused != NULL;
    store->recovery->has_dictionaries = true;
    continue_loading(store, effects);
}

static int compare_segments(const void *a, const void *b)
{
    uint64_t left = ((const struct store_segment *)a)->id;
    uint64_t right = ((const struct store_segment *)b)->id;

    return left < right ? -1 : left > right;
}

/* Divides the files into segments and checkpoints. They must be ordered by id. */
static void sort_out_files(struct store_recovery *recovery, const struct store_segment *files,
                           unsigned count)
{
    recovery->files = mem_alloc(count * sizeof(*recovery->files));
    recovery->checkpoints = mem_alloc(count * sizeof(*recovery->checkpoints));
    for (unsigned i = 0; i < count; i++) {
        assert(files[i].id != 0);
        if (files[i].id >= STORE_CHECKPOINT) {
            recovery->checkpoints[recovery->checkpoint_count++] = files[i].id;
            continue;
        }
        recovery->files[recovery->file_count++] =
            (struct file){.id = files[i].id, .size = MIN(files[i].size, UINT32_MAX)};
        recovery->segment_max = files[i].id;
    }
}

void store_recovery_start(struct store *store, const struct store_segment *segments,
                          unsigned segment_count, struct effects *effects)
{
    struct store_recovery *recovery = mem_alloc(sizeof(*recovery));
    CLEANUP(mem_freep)
    struct store_segment *files = mem_copy(segments, segment_count * sizeof(*segments));
    unsigned others; /* the number of files that are not dictionaries */

    assert(store->index.count == 0);
    if (segment_count)
        qsort(files, segment_count, sizeof(*files), compare_segments);
    store->recovery = recovery;
    store_sorted_reset(store, false);
    others = LOWER_BOUND(i, segment_count, files[i].id < STORE_DICTIONARY);
    store_dictionaries_start(store, files + others, segment_count - others);
    sort_out_files(recovery, files, others);
    believe_synced(recovery, store->options.log_end.segment, store->options.log_end.offset);
    recovery->segment_max = MAX(recovery->segment_max, recovery->synced_segment);
    if (!store->options.read_only)
        store_load_start(&recovery->load, files, others);
    load_dictionaries(store, effects);
}

void store_recovery_step(struct store *store, const struct event *event, struct effects *effects)
{
    struct store_recovery *recovery = store->recovery;

    assert(event->kind == EVENT_DISK_READ);
    if (event->from != recovery->tag)
        return;
    if (!recovery->has_dictionaries) {
        store_dictionaries_take_read(store, event, effects);
        load_dictionaries(store, effects);
        return;
    }
    if (!recovery->loaded) {
        store_load_feed(&recovery->load, event->bytes, event->error);
        continue_loading(store, effects);
        return;
    }
    if (event->error != 0 && recovery->scan.read_size <= SCAN_RETRY_SIZE) {
        if (!store->options.read_only) {
            retry_read(store, recovery->scan.segment, recovery->scan.fed, event->error, effects);
            return;
        }
        store->refused = true;
    }
    store_scan_feed(&recovery->scan, event->bytes, event->error);
    scan_log(store, effects);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/recovery/checkpoint.h"

#include "node/store/memory.h"
#include "node/store/private.h"

#include <endian.h>

enum {
    /* The usual size of a slice, which one turn can afford. It is rounded up to whole shards. */
    SLICE_BYTES = 64 << 10,
    /* A round pauses when this much of it is unsynced, to leave the disk to clients, unless it lags
       behind the log. */
    AHEAD_BYTES = 4 << 20,
    STOP_SLICE_BYTES = 8 << 20,
    STOP_AHEAD_BYTES = 64 << 20, /* During a stop, no client needs the disk any more. */
};

uint64_t store_checkpoint_bytes(const struct store *store)
{
    return store->index.count * CHECKPOINT_ENTRY_SIZE +
           (uint64_t)store->hints.count * CHECKPOINT_HINT_SIZE + store->hints.name_bytes +
           store->sorted.sets->bytes / 2;
}

/* Returns how far the log may grow beyond the checkpoint. By default that is four segments, or as
 * much as takes about as long to read as the checkpoint does. */
static uint64_t replay_bytes_max(const struct store *store)
{
    uint64_t segment = store->options.segment_bytes;
    uint64_t limit = store->options.checkpoint_bytes
                         ? store->options.checkpoint_bytes
                         : MAX(4 * segment, 2 * store_checkpoint_bytes(store));

    return store->stopping ? MIN(limit, segment / 16) : limit;
}

/* Returns by how many bytes the round lags behind the log's growth. Compaction waits for the round,
 * so the round must write at least as fast as the log grows. */
static uint64_t lag_of(const struct store *store)
{
    const uint64_t grown = store->writer.appended - store->checkpoint.begun;

    assert(store->checkpoint.begun <= store->writer.appended);
    return grown - MIN(grown, store->checkpoint.offset);
}

static uint64_t slice_bytes(const struct store *store)
{
    /* A slice is copied three times on its way to the disk. */
    const uint64_t most = store_memory_buffer(store, 4 * STOP_SLICE_BYTES) / 4;

    if (store->options.checkpoint_bytes)
        return MIN(store->options.checkpoint_bytes / 64, SLICE_BYTES);
    if (store->stopping)
        return most;
    return MIN(MAX(lag_of(store), SLICE_BYTES), most);
}

/* A checkpoint may use the disk's reserve, but leaves one segment for deletes. */
static bool checkpoint_fits(const struct store *store)
{
    uint64_t needed =
        store->options.segment_bytes + store->options.loops * store_checkpoint_bytes(store);

    return store->total_bytes == 0 || store->free_bytes >= needed;
}

bool store_checkpoint_due(const struct store *store)
{
    assert(store->checkpoint.base <= store->writer.appended);
    if (store->failed || store->failed_once || store->options.checkpoint_bytes == UINT64_MAX)
        return false;
    if (store->checkpoint.outdated || store_sorted_wants_round(store))
        return checkpoint_fits(store);
    if (store->compaction.first_passes > 0 && !store->stopping)
        return false;
    return store->writer.appended - store->checkpoint.base >= replay_bytes_max(store) &&
           checkpoint_fits(store);
}

bool store_checkpoint_wanted(const struct store *store)
{
    return store->checkpoint.state != CHECKPOINT_IDLE || store->stopping ||
           store_checkpoint_due(store);
}

static uint8_t *put32(uint8_t *at, uint32_t value)
{
    value = htole32(value);
    memcpy(at, &value, sizeof(value));
    return at + sizeof(value);
}

static uint8_t *put64(uint8_t *at, uint64_t value)
{
    value = htole64(value);
    memcpy(at, &value, sizeof(value));
    return at + sizeof(value);
}

static void encode_entry(uint8_t *at, const struct entry *entry)
{
    const unsigned tag = entry_tag(entry);

    assert(entry->sizes != 0);
    at = put64(at, entry->position);
    at = put64(at, entry->sequence | (uint64_t)(tag / STORE_TAGS) << CHECKPOINT_OWN_TAG_BIT |
                       (uint64_t)(tag % CHECKPOINT_TAG_LOW) << CHECKPOINT_TAG_SHIFT |
                       (uint64_t)entry->flags << 56);
    at = put32(at, entry->fingerprint);
    at = put32(at, entry->segment);
    at = put32(at, entry->offset);
    at = put32(at, entry->sizes | tag % STORE_TAGS / CHECKPOINT_TAG_LOW << INDEX_SIZE_BITS);
    at = put32(at, entry->due_s);
    (void)put64(at, entry->hash);
}

static void encode_hint(struct buffer *object, const struct hint *hint)
{
    assert(hint->target_count <= STORE_TARGETS_MAX);
    buffer_append_u16(object, hint->partition);
    buffer_append_u8(object, hint->target_count);
    for (unsigned i = 0; i < hint->target_count; i++)
        buffer_append_u64(object, hint->targets[i]);
    buffer_append_u8(object, hint->bucket_size);
    buffer_append_u16(object, hint->key_size);
    buffer_append(object, hint->name, (size_t)hint->bucket_size + hint->key_size);
}

/* Appends the shard's entries in ring order, and then the keys and targets of its hints. */
static void encode_shard(const struct store *store, unsigned number, struct buffer *object)
{
    const struct index_shard *shard = &store->index.shards[number];

    assert(number < INDEX_SHARDS);
    if (shard->count == 0)
        return;
    buffer_append_u32(object, number);
    buffer_append_u32(object, shard->count);
    buffer_reserve(object, (size_t)shard->count * CHECKPOINT_ENTRY_SIZE);
    for (uint32_t slot = 0; slot < shard->slots; slot++) {
        if (shard->at[slot].sizes == 0)
            continue;
        encode_entry(object->data + object->size, &shard->at[slot]);
        object->size += CHECKPOINT_ENTRY_SIZE;
    }
    for (uint32_t slot = 0; slot < shard->slots; slot++) {
        const struct entry *entry = &shard->at[slot];
        const struct hint *hint;

        if (entry->sizes == 0 || !(entry->flags & ENTRY_HINT))
            continue;
        hint = store_hints_find_sequence(&store->hints, entry->position, entry->sequence);
        assert(hint != NULL);
        encode_hint(object, hint);
    }
}

/* Writes one record of the checkpoint, at the end of the file or at its root. */
static void write_record(struct store *store, enum log_kind kind, uint64_t offset,
                         uint64_t *ret_size)
{
    struct store_checkpoint *checkpoint = &store->checkpoint;
    struct log_record record = {.kind = kind};

    assert((kind == LOG_ROOT) == (offset == 0));
    record.record.object = buffer_bytes(&checkpoint->object);
    checkpoint->write =
        store_writer_write_aside(&store->writer, checkpoint->file, offset, &record, ret_size);
    checkpoint->ahead += *ret_size;
}

static void append_record(struct store *store, enum log_kind kind)
{
    uint64_t size;

    assert(store->checkpoint.offset >= CHECKPOINT_ROOT_SIZE);
    write_record(store, kind, store->checkpoint.offset, &size);
    store->checkpoint.offset += size;
}

static void begin_round(struct store *store)
{
    struct store_checkpoint *checkpoint = &store->checkpoint;

    assert(checkpoint->state == CHECKPOINT_IDLE);
    checkpoint->state = CHECKPOINT_CUT;
    checkpoint->file++;
    checkpoint->offset = CHECKPOINT_ROOT_SIZE;
    checkpoint->shard = 0;
    checkpoint->entries = 0;
    checkpoint->ahead = 0;
    checkpoint->begun = store->writer.appended;
    store_writer_end(&store->writer, &checkpoint->replay_segment, &checkpoint->replay_offset);
    store_sorted_begin_round(store);
    tags_free_unused(&store->tags);
}

static void cut_slice(struct store *store, struct effects *effects)
{
    struct store_checkpoint *checkpoint = &store->checkpoint;
    struct buffer *object = &checkpoint->object;
    size_t head;

    assert(checkpoint->shard < INDEX_SHARDS);
    assert(store->compaction.state == COMPACTION_IDLE);
    store_writer_end(&store->writer, &checkpoint->cover_segment, &checkpoint->cover_offset);
    buffer_clear(object);
    if (checkpoint->shard == 0 && store_sorted_encode_next(store, object, slice_bytes(store))) {
        append_record(store, LOG_NAMES);
        return;
    }
    buffer_append_u64(object, checkpoint->cover_segment);
    buffer_append_u64(object, checkpoint->cover_offset);
    buffer_append_u32(object, checkpoint->shard);
    /* This leaves room for the slice's end, a shard number that is filled in below. */
    buffer_append_u32(object, 0);
    head = object->size;
    for (uint64_t end = head + slice_bytes(store);
         checkpoint->shard < INDEX_SHARDS && object->size < end;) {
        checkpoint->entries += store->index.shards[checkpoint->shard].count;
        encode_shard(store, checkpoint->shard++, object);
    }
    (void)put32(object->data + head - sizeof(uint32_t), checkpoint->shard);
    if (object->size > LOG_OBJECT_SIZE_MAX) {
        effects_log(effects, LOG_WARNING,
                    "checkpoint-skipped reason=\"too many keys lie in one 4,096th of the ring "
                    "(their entries pass 64 MiB): the next start reads more of the log\"");
        buffer_fini(object);
        store_checkpoint_abandon(store, effects);
        checkpoint->base = store->writer.appended;
        checkpoint->outdated = false;
        return;
    }
    append_record(store, LOG_SLICE);
    if (checkpoint->shard == INDEX_SHARDS)
        checkpoint->state = CHECKPOINT_COVER;
}

static void encode_segments(const struct store *store, struct buffer *object)
{
    for (unsigned i = 0; i < store->segments.count; i++) {
        const struct segment *segment = &store->segments.at[i];
        unsigned damaged = segment->lost_keys ? CHECKPOINT_SEGMENT_LOST_KEYS : 0;
        unsigned doubtful = segment->doubtful ? CHECKPOINT_DOUBTFUL : 0;
        unsigned stuck = segment->stuck ? CHECKPOINT_STUCK : 0;
        unsigned has_bad_records = segment->has_bad_records ? CHECKPOINT_SEGMENT_BAD_RECORDS : 0;

        buffer_append_u64(object, segment->id);
        buffer_append_u64(object, segment->size);
        buffer_append_u32(object, (uint32_t)segment->end);
        buffer_append_u32(object, (uint32_t)segment->loose);
        buffer_append_u32(object, (uint32_t)MIN(segment->removals, segment->size));
        buffer_append_u8(object, (uint8_t)(damaged | doubtful | stuck | has_bad_records));
    }
}

static void close_round(struct store *store)
{
    struct store_checkpoint *checkpoint = &store->checkpoint;
    struct buffer *object = &checkpoint->object;
    uint64_t size;

    assert(checkpoint->shard == INDEX_SHARDS);
    assert(checkpoint->write <= store->writer.synced);
    buffer_clear(object);
    buffer_append_u64(object, checkpoint->replay_segment);
    buffer_append_u64(object, checkpoint->replay_offset);
    buffer_append_u64(object, checkpoint->cover_segment);
    buffer_append_u64(object, checkpoint->cover_offset);
    buffer_append_u64(object, checkpoint->entries);
    buffer_append_u64(object, store->writer.next_sequence);
    buffer_append_u64(object, store->writer.next_chunk);
    buffer_append_u64(object, store->writer.next_segment);
    buffer_append_u64(object, store->corrupt_bytes);
    buffer_append_u8(object, (store->lost_keys ? CHECKPOINT_LOST_KEYS : 0) |
                                 (store->tags.taken > 0 ? CHECKPOINT_OWN_TAGS : 0));
    if (store->tags.taken > 0)
        tags_encode(&store->tags, object);
    encode_segments(store, object);
    append_record(store, LOG_CLOSE);
    buffer_clear(object);
    buffer_append_u64(object, CHECKPOINT_FORMAT);
    buffer_append_u64(object, checkpoint->offset);
    write_record(store, LOG_ROOT, 0, &size);
    assert(size <= CHECKPOINT_ROOT_SIZE);
    checkpoint->state = CHECKPOINT_CLOSED;
}

static void unlink_checkpoint(uint64_t file, uint64_t write, struct effects *effects)
{
    assert(file >= STORE_CHECKPOINT);
    effects_add(effects,
                &(struct effect){.kind = EFFECT_DISK_UNLINK,
                                 .file = file,
                                 .after = {.write = write, .synced = true}},
                bytes_of(NULL, 0));
}

static void end_round(struct store *store, struct effects *effects)
{
    struct store_checkpoint *checkpoint = &store->checkpoint;

    assert(checkpoint->write <= store->writer.synced);
    assert(checkpoint->former < checkpoint->file);
    if (checkpoint->former)
        unlink_checkpoint(checkpoint->former, checkpoint->write, effects);
    checkpoint->former = checkpoint->file;
    checkpoint->former_size = checkpoint->offset;
    checkpoint->base = checkpoint->begun;
    checkpoint->outdated = false;
    checkpoint->state = CHECKPOINT_IDLE;
    store->checkpoints++;
    store->compaction.first_passes = COMPACTION_FIRST_PASSES;
    store->compaction.look = true;
}

static void continue_round(struct store *store, struct effects *effects)
{
    struct store_checkpoint *checkpoint = &store->checkpoint;
    uint64_t ahead_max = store->stopping ? STOP_AHEAD_BYTES : AHEAD_BYTES;
    bool synced = checkpoint->write <= store->writer.synced;

    assert(checkpoint->state != CHECKPOINT_IDLE);
    if (synced)
        checkpoint->ahead = 0;
    if (checkpoint->state == CHECKPOINT_CUT &&
        (checkpoint->ahead < ahead_max || lag_of(store) > 0) &&
        store_memory_allows_own_writes(store))
        cut_slice(store, effects);
    else if (checkpoint->state == CHECKPOINT_COVER && synced)
        close_round(store);
    else if (checkpoint->state == CHECKPOINT_CLOSED && synced)
        end_round(store, effects);
}

void store_checkpoint_turn(struct store *store, struct effects *effects)
{
    struct store_checkpoint *checkpoint = &store->checkpoint;
    uint64_t before = checkpoint->write;

    assert(!store->writer.open);
    if (checkpoint->state == CHECKPOINT_IDLE) {
        if (store->compaction.state != COMPACTION_IDLE || !store_checkpoint_due(store))
            return;
        begin_round(store);
    }
    continue_round(store, effects);
    if (checkpoint->write == before)
        return;
    store_writer_emit(&store->writer, effects);
    if (store->stopping || checkpoint->state != CHECKPOINT_CUT)
        store_writer_request_sync(checkpoint->write, effects);
}

void store_checkpoint_discard(struct store *store, struct effects *effects)
{
    struct store_checkpoint *checkpoint = &store->checkpoint;

    assert(store->stalled_write != 0);
    if (checkpoint->state == CHECKPOINT_IDLE)
        return;
    unlink_checkpoint(checkpoint->file, 0, effects);
    checkpoint->state = CHECKPOINT_IDLE;
    checkpoint->base = store->writer.appended;
    checkpoint->outdated = false;
    /* Otherwise the old checkpoint's size would make another round due. */
    checkpoint->former_size = 0;
}

void store_checkpoint_remove(struct store *store, struct effects *effects)
{
    struct store_checkpoint *checkpoint = &store->checkpoint;

    assert(checkpoint->state == CHECKPOINT_IDLE);
    unlink_checkpoint(checkpoint->former, store->writer.last_number, effects);
    checkpoint->former = checkpoint->former_size = 0;
}

void store_checkpoint_abandon(struct store *store, struct effects *effects)
{
    struct store_checkpoint *checkpoint = &store->checkpoint;

    if (checkpoint->state == CHECKPOINT_IDLE)
        return;
    unlink_checkpoint(checkpoint->file, store->writer.last_number, effects);
    checkpoint->state = CHECKPOINT_IDLE;
}

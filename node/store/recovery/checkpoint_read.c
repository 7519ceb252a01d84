/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/recovery/checkpoint_read.h"

#include "proto/base/memory.h"

#include <endian.h>

void store_load_start(struct store_load *load, const struct store_segment *files, unsigned count)
{
    unsigned first = 0;

    assert(load->file_count == 0);
    while (first < count && files[first].id < STORE_CHECKPOINT)
        first++;
    if (first == count)
        return;
    load->newest = files[count - 1].id;
    load->file_count = count - first;
    load->files = mem_copy(files + first, load->file_count * sizeof(*files));
}

void store_load_fini(struct store_load *load)
{
    mem_free(load->files);
    mem_free(load->segments);
    store_scan_fini(&load->scan);
}

void store_load_reject(struct store *store, struct store_load *load)
{
    assert(store->recovery);
    store_index_fini(&store->index);
    memset(&store->tags, 0, sizeof(store->tags));
    store_merkle_reset(&store->tree, store->options.partitions);
    store_candidates_reset(&store->candidates);
    store_hints_fini(&store->hints);
    store_sorted_reset(store, false);
    mem_free(load->segments);
    load->segments = NULL;
    load->segment_count = 0;
    load->shards = 0;
    load->entries = load->names_bytes = 0;
    load->replay_segment = load->replay_offset = 0;
    load->flags = 0;
    load->rooted = load->closed = load->found = load->failed = false;
}

bool store_load_covers(const struct store_load *load, uint64_t position, uint64_t segment,
                       uint64_t offset)
{
    const struct load_stamp *stamp = &load->stamps[position >> (64 - INDEX_SHARD_BITS)];

    if (!load->found)
        return false;
    return segment < stamp->segment || (segment == stamp->segment && offset < stamp->offset);
}

/* --- Slices --- */

static uint32_t get32(const uint8_t *at)
{
    uint32_t value;

    memcpy(&value, at, sizeof(value));
    return le32toh(value);
}

static uint64_t get64(const uint8_t *at)
{
    uint64_t value;

    memcpy(&value, at, sizeof(value));
    return le64toh(value);
}

static struct entry decode_entry(const uint8_t *at)
{
    uint64_t word = get64(at + 8);
    /* Nodes before 0.3 did not note when a hint expires. Such a hint is made due at once, so that
     * it is read and gets its real time. */
    const bool undated = (word >> 56 & (ENTRY_HINT | ENTRY_ENDS)) == ENTRY_HINT;
    struct entry entry = {
        .position = get64(at),
        .sequence = word & INDEX_SEQUENCE_MAX,
        .flags = (uint8_t)(word >> 56) & (uint8_t)~ENTRY_DUE,
        .fingerprint = get32(at + 16),
        .segment = get32(at + 20),
        .offset = get32(at + 24),
        .sizes = get32(at + 28) & INDEX_SIZE_MAX,
        .due_s = undated ? 0 : get32(at + 32),
        .hash = get64(at + 36),
    };

    entry_set_tag(&entry, (unsigned)(word >> CHECKPOINT_OWN_TAG_BIT & 1) * STORE_TAGS +
                              (get32(at + 28) >> INDEX_SIZE_BITS) * CHECKPOINT_TAG_LOW +
                              (unsigned)(word >> CHECKPOINT_TAG_SHIFT) % CHECKPOINT_TAG_LOW);
    return entry;
}

static void take_hint(struct store *store, const struct entry *entry, struct reader *reader)
{
    struct store_record record = {.key = {.space = STORE_HINT, .position = entry->position}};
    size_t bucket_size, key_size;

    assert(entry->flags & ENTRY_HINT);
    record.key.partition = reader_u16(reader);
    record.target_count = reader_u8(reader);
    if (record.target_count > STORE_TARGETS_MAX) {
        reader->failed = true;
        return;
    }
    for (unsigned i = 0; i < record.target_count; i++)
        record.targets[i] = reader_u64(reader);
    bucket_size = reader_u8(reader);
    key_size = reader_u16(reader);
    record.key.bucket = reader_bytes(reader, bucket_size);
    record.key.key = reader_bytes(reader, key_size);
    if (!reader->failed && key_size <= KEY_SIZE_MAX)
        store_hints_set(&store->hints, &record, entry->sequence, entry_plain_size(entry));
}

static bool is_hint(const struct entry *entry)
{
    return entry->flags & ENTRY_HINT;
}

static bool sane(const struct entry *entry, unsigned shard, uint64_t former)
{
    return entry->position >> (64 - INDEX_SHARD_BITS) == shard && entry->position >= former &&
           entry->sizes != 0 && entry->segment != 0;
}

static void take_shard(struct store *store, struct store_load *load, struct reader *reader)
{
    unsigned shard = reader_u32(reader);
    uint32_t count = reader_u32(reader);
    struct bytes entries = reader_bytes(reader, (size_t)count * CHECKPOINT_ENTRY_SIZE);
    uint64_t former = 0;
    bool has_hints = false;

    assert(load->shards <= INDEX_SHARDS);
    if (reader->failed || shard >= load->shards || store->index.shards[shard].count > 0) {
        reader->failed = true;
        return;
    }
    store_index_reserve(&store->index, shard, count,
                        (load->end - load->names_bytes) / CHECKPOINT_ENTRY_SIZE);
    for (uint32_t i = 0; i < count && !reader->failed; i++) {
        struct entry entry = decode_entry(entries.data + (size_t)i * CHECKPOINT_ENTRY_SIZE);

        if (!sane(&entry, shard, former)) {
            reader->failed = true;
            return;
        }
        former = entry.position;
        (void)store_index_add(&store->index, &entry);
        has_hints |= is_hint(&entry);
    }
    for (uint32_t i = 0; has_hints && i < count && !reader->failed; i++) {
        struct entry entry = decode_entry(entries.data + (size_t)i * CHECKPOINT_ENTRY_SIZE);

        if (is_hint(&entry))
            take_hint(store, &entry, reader);
    }
    load->entries += count;
}

static void take_slice(struct store *store, struct store_load *load, struct bytes object)
{
    struct reader reader = {.rest = object};
    struct load_stamp stamp;
    unsigned first, last;

    assert(!load->closed);
    stamp.segment = (uint32_t)reader_u64(&reader);
    stamp.offset = (uint32_t)reader_u64(&reader);
    first = reader_u32(&reader);
    last = reader_u32(&reader);
    if (reader.failed || first != load->shards || last > INDEX_SHARDS) {
        load->failed = true;
        return;
    }
    for (; load->shards < last; load->shards++)
        load->stamps[load->shards] = stamp;
    while (reader.rest.size > 0 && !reader.failed)
        take_shard(store, load, &reader);
    load->failed |= reader.failed;
}

static void take_names(struct store *store, struct store_load *load, struct bytes object)
{
    load->names_bytes += object.size;
    load->failed |= !store_sorted_load(store, object);
}

/* --- The closing record --- */

static void take_segments(struct store_load *load, struct reader *reader)
{
    uint64_t former = 0;

    load->segment_count = (unsigned)(reader->rest.size / CHECKPOINT_SEGMENT_SIZE);
    load->segments = mem_resize(load->segments, load->segment_count, sizeof(*load->segments));
    for (unsigned i = 0; i < load->segment_count; i++) {
        struct load_segment *segment = &load->segments[i];

        segment->id = reader_u64(reader);
        segment->size = reader_u64(reader);
        segment->end = reader_u32(reader);
        segment->loose = reader_u32(reader);
        segment->removals = reader_u32(reader);
        segment->flags = reader_u8(reader);
        if (segment->id <= former || segment->id > UINT32_MAX || segment->size > UINT32_MAX)
            reader->failed = true;
        former = segment->id;
    }
}

static void take_close(struct store *store, struct store_load *load, struct bytes object)
{
    struct reader reader = {.rest = object};
    uint64_t entries;

    assert(!load->closed);
    load->replay_segment = reader_u64(&reader);
    load->replay_offset = reader_u64(&reader);
    load->cover_segment = reader_u64(&reader);
    load->cover_offset = reader_u64(&reader);
    entries = reader_u64(&reader);
    load->next_sequence = reader_u64(&reader);
    load->next_chunk = reader_u64(&reader);
    load->next_segment = reader_u64(&reader);
    load->corrupt_bytes = reader_u64(&reader);
    load->flags = reader_u8(&reader);
    if (load->flags & CHECKPOINT_OWN_TAGS)
        tags_decode(&store->tags, &reader);
    take_segments(load, &reader);
    load->closed = true;
    load->failed |= reader.failed || reader.rest.size > 0 || entries != load->entries ||
                    load->shards != INDEX_SHARDS;
}

/* --- Reading --- */

static const struct store_segment *current_checkpoint(const struct store_load *load)
{
    assert(load->file_count > 0);
    return &load->files[load->file_count - 1];
}

static void load_root(struct store *store, struct store_load *load)
{
    struct log_location location = {.store_id = store->options.store_id,
                                    .segment = current_checkpoint(load)->id};
    struct bytes bytes = buffer_bytes(&load->scan.buffer);
    struct log_record record;
    struct log_chunk chunk;
    struct reader reader;
    uint64_t format;

    assert(!load->rooted);
    load->rooted = true;
    load->failed = true;
    if (log_decode_chunk(location, bytes, &chunk) != 0 ||
        chunk.payload_size > bytes.size - LOG_CHUNK_SIZE)
        return;
    location.offset = LOG_CHUNK_SIZE;
    if (log_decode_record(location, bytes_of(bytes.data + LOG_CHUNK_SIZE, chunk.payload_size),
                          &record) != 0 ||
        record.kind != LOG_ROOT)
        return;
    reader = (struct reader){.rest = record.record.object};
    format = reader_u64(&reader);
    if (format != CHECKPOINT_FORMAT && format != CHECKPOINT_FORMAT_SHARED_TAGS &&
        format != CHECKPOINT_FORMAT_UNTAGGED)
        return;
    load->file = current_checkpoint(load)->id;
    load->end = reader_u64(&reader);
    load->failed = reader.failed || load->end > current_checkpoint(load)->size;
    store_scan_start(&load->scan, store->options.store_id, load->file, load->end, SCAN_READ_SIZE);
    store_scan_skip(&load->scan, CHECKPOINT_ROOT_SIZE);
    store_sorted_reset(store, true);
}

/* Loads the records that have been read so far. Returns false if more must be read. */
static bool scan(struct store *store, struct store_load *load)
{
    struct scan_item item;

    assert(load->rooted);
    for (;;) {
        store_scan_next(&load->scan, &item);
        if (item.kind == SCAN_MORE)
            return false;
        if (item.kind == SCAN_END)
            break;
        load->failed |= item.kind == SCAN_DAMAGE || item.object_damaged || load->closed;
        if (load->failed)
            return true;
        if (item.kind == SCAN_RECORD && item.record.kind == LOG_SLICE)
            take_slice(store, load, item.record.record.object);
        else if (item.kind == SCAN_RECORD && item.record.kind == LOG_CLOSE)
            take_close(store, load, item.record.record.object);
        else if (item.kind == SCAN_RECORD && item.record.kind == LOG_NAMES)
            take_names(store, load, item.record.record.object);
        else
            load->failed |= item.kind == SCAN_RECORD;
    }
    load->failed |= !load->closed;
    return true;
}

bool store_load_next(struct store *store, struct store_load *load, struct effect *ret_read)
{
    while (load->file_count > 0 && !load->found) {
        ret_read->file = current_checkpoint(load)->id;
        if (load->scan.segment != ret_read->file) {
            store_scan_start(&load->scan, store->options.store_id, ret_read->file,
                             MIN(current_checkpoint(load)->size, CHECKPOINT_ROOT_SIZE),
                             CHECKPOINT_ROOT_SIZE);
        }
        if (!load->rooted && load->scan.fed < load->scan.size) {
            store_scan_want(&load->scan, &ret_read->offset, &ret_read->size);
            return true;
        }
        if (!load->rooted)
            load_root(store, load);
        if (!load->failed && !scan(store, load)) {
            store_scan_want(&load->scan, &ret_read->offset, &ret_read->size);
            return true;
        }
        load->found = !load->failed;
        if (load->failed) {
            store_load_reject(store, load);
            load->file_count--;
        }
    }
    return false;
}

void store_load_feed(struct store_load *load, struct bytes bytes, int error)
{
    assert(!load->found);
    store_scan_feed(&load->scan, bytes, error);
}

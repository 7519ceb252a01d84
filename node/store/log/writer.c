/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/log/writer.h"

#include "proto/base/memory.h"

/* A larger buffer is not kept for the next chunk, because hundreds of chunks may be written between
 * two syncs. */
enum { BUFFER_KEPT_MAX = 64 << 10 };

/* A record that would take a chunk past this size begins the next one, so no large buffer grows. */
enum { CHUNK_SIZE_MAX = 256 << 10 };

/* The shortest time between two trims, which return spare memory to the system. A trim stops the
 * loop for milliseconds, and under load the pages are needed again at once. */
enum { TRIM_MS = 10000, TRIM_LOADED_MS = 60000, TRIM_BYTES = 1 << 20 };

/* A segment is at least this many times as large as the list of segments at its beginning. */
enum { LIST_FACTOR = 16 };

/* Returns the write with this index, counted from the oldest. The queue's capacity is a power of
 * two. */
static struct write *nth(const struct store_writer *writer, unsigned index)
{
    return &writer->queue[(writer->first + index) & (writer->capacity - 1)];
}

void store_writer_fini(struct store_writer *writer)
{
    for (unsigned i = 0; i < writer->capacity; i++)
        buffer_fini(&writer->queue[i].bytes);
    mem_free(writer->queue);
    buffer_fini(&writer->scratch);
    buffer_fini(&writer->voided);
    *writer = (struct store_writer){0};
}

/* Takes the buffer of a synced write for reuse. That way, there are only as many buffers as writes
 * were under way at one time since the last trim. */
static struct buffer take_spare(struct store_writer *writer)
{
    struct write *write = nth(writer, writer->capacity - writer->spares);
    const struct buffer spare = write->bytes;

    assert(writer->spares > 0 && writer->count + writer->spares <= writer->capacity);
    write->bytes = (struct buffer){0};
    writer->spares--;
    return spare;
}

void store_writer_trim(struct store_writer *writer, uint64_t now_ms, bool loaded)
{
    if (now_ms < writer->trimmed_ms + (loaded ? TRIM_LOADED_MS : TRIM_MS) ||
        writer->untrimmed_bytes < TRIM_BYTES)
        return;
    writer->trimmed_ms = now_ms;
    writer->untrimmed_bytes = 0;
    while (writer->spares > 0)
        mem_free(take_spare(writer).data);
    mem_trim();
}

static void grow_queue(struct store_writer *writer)
{
    unsigned capacity = MAX(16U, writer->capacity * 2);
    struct write *queue = mem_alloc(capacity * sizeof(*queue));

    assert(writer->count == writer->capacity);
    for (unsigned i = 0; i < writer->capacity; i++)
        queue[i] = *nth(writer, i);
    mem_free(writer->queue);
    writer->queue = queue;
    writer->capacity = capacity;
    writer->first = 0;
}

static struct log_location location_in(const struct store_writer *writer, const struct write *write,
                                       size_t at)
{
    return (struct log_location){
        .store_id = writer->store_id,
        .segment = write->aside ? write->aside : write->segment,
        .offset = (write->aside ? write->aside_offset : write->offset) + at,
    };
}

/* Returns how many bytes the write adds to the log. */
static size_t log_size(const struct write *write)
{
    return write->aside ? 0 : write->bytes.size;
}

static void finish_chunk(struct store_writer *writer, struct write *write)
{
    struct log_chunk chunk = {
        .number = writer->next_chunk++,
        .synced_segment = writer->synced_segment,
        .synced_offset = writer->synced_offset,
        .payload_size = (uint32_t)(write->bytes.size - write->chunk_at - LOG_CHUNK_SIZE),
        .record_count = write->record_count,
    };

    assert(write->bytes.size >= write->chunk_at + LOG_CHUNK_SIZE);
    log_encode_chunk(write->bytes.data + write->chunk_at,
                     location_in(writer, write, write->chunk_at), &chunk);
}

/* Leaves room for a chunk's header, filled in when the chunk is complete. */
static void begin_chunk(struct write *write)
{
    static const uint8_t blank[LOG_CHUNK_SIZE];

    assert(write->bytes.size % LOG_ALIGN == 0);
    write->chunk_at = write->bytes.size;
    write->record_count = 0;
    buffer_append(&write->bytes, blank, sizeof(blank));
}

/* Begins a new segment. Its first chunk lists the older segments that are in use, and the end of
 * each one's valid bytes. */
static void open_segment(struct store_writer *writer, struct write *write)
{
    struct log_record record = {.kind = LOG_SEGMENTS};

    assert(write->bytes.size == 0);
    assert(writer->next_segment > writer->segment && writer->next_segment < STORE_CHECKPOINT);
    writer->segment = writer->next_segment++;
    writer->offset = 0;
    write->segment = writer->segment;
    write->offset = 0;
    begin_chunk(write);
    buffer_clear(&writer->voided);
    buffer_clear(&writer->scratch);
    store_segments_encode(writer->segments, &writer->scratch);
    writer->segment_bytes =
        MAX(writer->segment_bytes_min, (uint64_t)LIST_FACTOR * writer->scratch.size);
    record.record.object = buffer_bytes(&writer->scratch);
    log_append_record(&write->bytes, location_in(writer, write, write->bytes.size), &record);
    write->record_count = 1;
    finish_chunk(writer, write);
    (void)store_segments_add(writer->segments, writer->segment, 0);
}

/* Begins a write at the end of the log that will take `size` bytes of records or more. */
static void begin_write(struct store_writer *writer, struct write *write, size_t size)
{
    buffer_clear(&write->bytes);
    write->segment = writer->segment;
    write->offset = writer->offset;
    write->aside = 0;
    if (writer->segment == 0 || writer->offset + LOG_CHUNK_SIZE + size > writer->segment_bytes)
        open_segment(writer, write);
    begin_chunk(write);
}

static void end_write(struct store_writer *writer, struct write *write)
{
    struct segment *segment = store_segments_find(writer->segments, write->segment);

    assert(segment != NULL);
    finish_chunk(writer, write);
    writer->offset = write->offset + write->bytes.size;
    writer->unsynced_bytes += write->bytes.size;
    writer->appended += write->bytes.size;
    store_segments_grow(writer->segments, segment, writer->offset);
}

static void close_write(struct store_writer *writer)
{
    assert(writer->open);
    writer->open = false;
    end_write(writer, nth(writer, writer->count - 1));
}

static struct write *add_write(struct store_writer *writer)
{
    struct write *write;

    assert(!writer->open);
    if (writer->count == writer->capacity)
        grow_queue(writer);
    write = nth(writer, writer->count);
    if (writer->spares > 0)
        write->bytes = take_spare(writer);
    writer->count++;
    write->number = ++writer->last_number;
    write->first_sequence = writer->next_sequence;
    return write;
}

static struct write *open_write(struct store_writer *writer, size_t size)
{
    struct write *write;

    if (writer->open) {
        write = nth(writer, writer->count - 1);
        if (write->record_count == 0 ||
            (write->offset + write->bytes.size + size <= writer->segment_bytes &&
             write->bytes.size + size <= CHUNK_SIZE_MAX))
            return write;
        close_write(writer);
    }
    write = add_write(writer);
    begin_write(writer, write, size);
    /* Reserve about the size of the last write, because growing the buffer would copy it several
     * times. */
    if (writer->count > 1) {
        const size_t last = nth(writer, writer->count - 2)->bytes.size;

        buffer_reserve(&write->bytes, last > BUFFER_KEPT_MAX
                                          ? MIN(last + size, CHUNK_SIZE_MAX)
                                          : MIN(last, (size_t)BUFFER_KEPT_MAX / 2));
    }
    writer->open = true;
    return write;
}

uint64_t store_writer_append(struct store_writer *writer, struct log_record *record,
                             uint64_t *ret_segment, uint64_t *ret_offset)
{
    struct write *write = open_write(writer, log_record_size(&record->record));

    if (record->sequence == 0)
        record->sequence = writer->next_sequence++;
    *ret_segment = write->segment;
    *ret_offset = write->offset + write->bytes.size;
    log_append_record(&write->bytes, location_in(writer, write, write->bytes.size), record);
    write->record_count++;
    writer->announced = false;
    return write->number;
}

uint64_t store_writer_write_of(const struct store_writer *writer, uint64_t sequence)
{
    unsigned low = 0, high = writer->count;

    while (low < high) { /* finds the first write that began after it */
        const unsigned middle = low + (high - low) / 2;

        if (nth(writer, middle)->first_sequence <= sequence)
            low = middle + 1;
        else
            high = middle;
    }
    return low > 0 ? nth(writer, low - 1)->number : 0;
}

static void emit(const struct write *write, struct effects *effects)
{
    const bool lends = write->bytes.size > BUFFER_KEPT_MAX && !write->aside;
    struct effect *effect =
        effects_add(effects,
                    &(struct effect){.kind = EFFECT_DISK_WRITE,
                                     .write = write->number,
                                     .file = write->aside ? write->aside : write->segment,
                                     .offset = write->aside ? write->aside_offset : write->offset},
                    lends ? bytes_of(NULL, 0) : buffer_bytes(&write->bytes));

    assert(write->number != 0);
    /* The driver can borrow the chunk, which does not change until the driver has reported on
     * it. */
    if (lends) {
        effect->lent = write->bytes.data;
        effect->bytes_size = write->bytes.size;
    }
}

void store_writer_end(const struct store_writer *writer, uint64_t *ret_segment,
                      uint64_t *ret_offset)
{
    assert(!writer->open);
    *ret_segment = writer->segment ? writer->segment : writer->next_segment;
    *ret_offset = writer->segment ? writer->offset : 0;
}

uint64_t store_writer_write_aside(struct store_writer *writer, uint64_t file, uint64_t offset,
                                  const struct log_record *record, uint64_t *ret_size)
{
    struct write *write;

    assert(file >= STORE_CHECKPOINT);
    assert(!writer->open);
    write = add_write(writer);
    store_writer_end(writer, &write->segment, &write->offset);
    write->aside = file;
    write->aside_offset = offset;
    buffer_clear(&write->bytes);
    begin_chunk(write);
    log_append_record(&write->bytes, location_in(writer, write, write->bytes.size), record);
    write->record_count = 1;
    finish_chunk(writer, write);
    writer->unsynced_bytes += write->bytes.size;
    *ret_size = write->bytes.size;
    return write->number;
}

void store_writer_emit(struct store_writer *writer, struct effects *effects)
{
    assert(writer->emitted <= writer->count);
    if (writer->count == 0 && !writer->announced) {
        (void)open_write(writer, 0);
        writer->announced = true;
    }
    if (writer->open)
        close_write(writer);
    while (writer->emitted < writer->count)
        emit(nth(writer, writer->emitted++), effects);
}

void store_writer_request_sync(uint64_t number, struct effects *effects)
{
    effects_add(
        effects,
        &(struct effect){.kind = EFFECT_DISK_SYNC, .after = {.write = number, .synced = true}},
        bytes_of(NULL, 0));
}

void store_writer_written(struct store_writer *writer, uint64_t number)
{
    assert(number <= writer->last_number);
    writer->written = MAX(writer->written, number);
}

void store_writer_synced(struct store_writer *writer, uint64_t number)
{
    assert(number <= writer->last_number);
    writer->synced = MAX(writer->synced, number);
    writer->written = MAX(writer->written, number);
    while (writer->emitted > 0 && nth(writer, 0)->number <= number) {
        struct write *write = nth(writer, 0);

        if (!write->aside) {
            writer->synced_segment = write->segment;
            writer->synced_offset = write->offset + write->bytes.size;
        }
        writer->unsynced_bytes -= write->bytes.size;
        writer->untrimmed_bytes += write->bytes.size;
        if (write->bytes.capacity > BUFFER_KEPT_MAX)
            buffer_fini(&write->bytes);
        writer->first = (writer->first + 1) % writer->capacity;
        writer->count--;
        writer->spares++;
        writer->emitted--;
    }
    assert(writer->count > 0 || writer->unsynced_bytes == 0);
}

static void move_records(struct store_writer *writer, const struct write *old, struct write *write)
{
    size_t at = old->chunk_at + LOG_CHUNK_SIZE;

    assert(old->number == write->number);
    if (old->aside)
        return;
    write->record_count = old->record_count;
    while (at < old->bytes.size) {
        struct bytes bytes = bytes_of(old->bytes.data + at, old->bytes.size - at);
        struct log_location from = location_in(writer, old, at);
        struct log_location to = location_in(writer, write, write->bytes.size);
        struct log_record record;
        int r = log_measure_record(bytes, &record);

        assert(r == 0);
        r = log_decode_header(from, bytes, &record);
        assert(r == 0);
        buffer_append(&write->bytes, bytes.data, record.size);
        log_move_record(write->bytes.data + write->bytes.size - record.size, to);
        writer->moved(writer->owner, &record, from, to);
        at += record.size;
    }
}

/* Marks the log as invalid from the write `oldest` on: the rest of its segment, and all later
 * segments. */
static void give_up_tails(struct store_writer *writer, const struct write *oldest)
{
    assert(writer->count > 0 && !writer->open);
    for (unsigned i = 0; i < writer->segments->count; i++) {
        struct segment *segment = &writer->segments->at[i];

        if (segment->id == oldest->segment)
            segment->end = oldest->offset;
        else if (segment->id > oldest->segment)
            segment->end = 0;
    }
}

void store_writer_repeat(struct store_writer *writer, uint64_t number, struct effects *effects)
{
    unsigned first = 0;

    if (writer->open)
        close_write(writer);
    while (first < writer->count && nth(writer, first)->number < number)
        first++;
    if (first == writer->count)
        return;
    give_up_tails(writer, nth(writer, first));
    writer->segment = 0;
    for (unsigned i = first; i < writer->count; i++) {
        struct write *write = nth(writer, i), old = *write;

        writer->unsynced_bytes -= old.bytes.size;
        writer->asides_lost += old.aside != 0;
        write->bytes = (struct buffer){0};
        begin_write(writer, write, old.aside ? 0 : old.bytes.size - old.chunk_at - LOG_CHUNK_SIZE);
        move_records(writer, &old, write);
        buffer_fini(&old.bytes);
        end_write(writer, write);
    }
    for (unsigned i = first; i < writer->emitted; i++)
        emit(nth(writer, i), effects);
}

void store_writer_take_back(struct store_writer *writer, uint64_t number)
{
    while (writer->emitted > 0 && nth(writer, writer->emitted - 1)->number >= number) {
        struct write *write = nth(writer, --writer->emitted);

        if (!write->aside)
            continue;
        writer->asides_lost++;
        writer->unsynced_bytes -= write->bytes.size;
        buffer_clear(&write->bytes);
    }
}

void store_writer_close_segment(struct store_writer *writer)
{
    if (writer->open)
        close_write(writer);
    writer->segment = 0;
    (void)open_write(writer, 0);
    assert(writer->segment == writer->next_segment - 1);
}

static const struct write *find_write(const struct store_writer *writer, uint64_t segment,
                                      uint64_t offset)
{
    unsigned at;

    if (writer->count == 0 || segment < nth(writer, 0)->segment ||
        (segment == nth(writer, 0)->segment && offset < nth(writer, 0)->offset))
        return NULL; /* most records were synced long ago */
    at = LOWER_BOUND(i, writer->count,
                     nth(writer, i)->segment < segment ||
                         (nth(writer, i)->segment == segment &&
                          nth(writer, i)->offset + log_size(nth(writer, i)) <= offset));
    if (at == writer->count || nth(writer, at)->segment != segment ||
        nth(writer, at)->offset > offset)
        return NULL;
    return nth(writer, at);
}

struct bytes store_writer_find(const struct store_writer *writer, uint64_t segment, uint64_t offset,
                               uint64_t size)
{
    const struct write *write = find_write(writer, segment, offset);

    if (!write)
        return bytes_of(NULL, 0);
    assert(offset - write->offset + size <= write->bytes.size);
    return bytes_of(write->bytes.data + (offset - write->offset), size);
}

uint64_t store_writer_number(const struct store_writer *writer, uint64_t segment, uint64_t offset)
{
    const struct write *write = find_write(writer, segment, offset);

    return write ? write->number : 0;
}

bool store_writer_is_compaction_copy(const struct store_writer *writer, uint64_t segment,
                                     uint64_t offset, uint64_t sequence)
{
    return sequence < find_write(writer, segment, offset)->first_sequence;
}

void store_writer_note_void(struct store_writer *writer, uint64_t segment)
{
    buffer_append_u64(&writer->voided, segment);
}

bool store_writer_voided(const struct store_writer *writer, uint64_t segment)
{
    struct reader reader = {.rest = buffer_bytes(&writer->voided)};

    while (reader.rest.size > 0) {
        if (reader_u64(&reader) == segment)
            return true;
    }
    return false;
}

uint64_t store_writer_unsynced(const struct store_writer *writer)
{
    uint64_t open = writer->open ? nth(writer, writer->count - 1)->bytes.size : 0;

    return writer->unsynced_bytes + open;
}

uint64_t store_writer_synced_end(const struct store_writer *writer, const struct segment *segment)
{
    if (store_writer_has_closed(writer, segment->id))
        return segment->end;
    return segment->id == writer->synced_segment ? writer->synced_offset : 0;
}

bool store_writer_has_closed(const struct store_writer *writer, uint64_t segment)
{
    if (segment == writer->segment)
        return false;
    return writer->count == 0 || segment < nth(writer, 0)->segment;
}

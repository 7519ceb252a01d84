/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/store_reader.h"

#include "node/store/log/log.h"
#include "proto/base/memory.h"

#include <errno.h>
#include <unistd.h>

ssize_t store_reader_read(struct store_reader *reader, uint64_t segment, uint64_t offset,
                          uint64_t size, uint8_t *ret_bytes)
{
    struct segment *file;
    bool created;
    ssize_t got = segments_open_alone(&reader->segments, segment, false, &file, &created);

    if (got == 0) {
        got = pread(file->fd, ret_bytes, size, (off_t)offset);
        got = got < 0 ? -errno : got;
    }
    if (got < 0)
        reader->error = (int)-got;
    return got;
}

static void answer_read(struct store_reader *reader, const struct effect *effect,
                        struct effects *effects)
{
    struct event event = {.kind = EVENT_DISK_READ, .from = effect->to};
    uint8_t *data = mem_resize(NULL, effect->size, 1);
    ssize_t got = store_reader_read(reader, effect->file, effect->offset, effect->size, data);
    struct store_result result;

    event.error = got < 0 ? (int)-got : 0;
    event.bytes = bytes_of(data, (size_t)MAX(got, 0));
    (void)!store_step(reader->store, &event, effects, &result);
    mem_free(data);
}

static bool opened(const struct store_reader *reader)
{
    struct store_status status;

    store_status(reader->store, &status);
    return status.opened;
}

/* Recovery asks for what it wants to read next in answer to what it has read. */
static void recover(struct store_reader *reader, const struct store_options *options)
{
    struct effects asked = {0}, next = {0};

    reader->store = store_new(options, reader->listed, reader->count, &asked);
    while (!opened(reader)) {
        struct effects done;

        assert(asked.count > 0);
        for (unsigned i = 0; i < asked.count; i++) {
            if (asked.at[i].kind == EFFECT_DISK_READ)
                answer_read(reader, &asked.at[i], &next);
        }
        effects_clear(&asked);
        done = asked;
        asked = next;
        next = done;
    }
    effects_fini(&asked);
    effects_fini(&next);
}

int store_reader_open(struct store_reader *reader, int directory,
                      const struct store_options *options)
{
    struct store_options read_only = *options;
    int r = segments_list(directory, &reader->listed, &reader->count);

    if (r < 0)
        return r;
    read_only.read_only = true;
    segments_init(&reader->segments, directory, 0);
    recover(reader, &read_only);
    return 0;
}

void store_reader_fini(struct store_reader *reader)
{
    if (!reader->store)
        return;
    store_free(reader->store);
    segments_fini(&reader->segments);
    mem_free(reader->listed);
    *reader = (struct store_reader){0};
}

bool store_reader_knows(int directory, const struct store_segment *files, unsigned count,
                        uint64_t store_id)
{
    CLEANUP(segments_fini) struct segments segments;
    uint8_t head[LOG_CHUNK_SIZE];
    struct log_chunk chunk;
    bool known = false;

    segments_init(&segments, directory, 0);
    for (unsigned i = 0; i < count && !known; i++) {
        const struct log_place place = {.store_id = store_id, .segment = files[i].id};
        struct segment *file;
        bool created;

        known = segments_open_alone(&segments, files[i].id, false, &file, &created) == 0 &&
                pread(file->fd, head, sizeof(head), 0) == sizeof(head) &&
                log_decode_chunk(place, bytes_of(head, sizeof(head)), &chunk) == 0;
    }
    return known;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/store_reader.h"

#include "node/io/disk/directory.h"
#include "node/store/log/log.h"
#include "proto/base/memory.h"

#include <errno.h>

ssize_t store_reader_read(struct store_reader *reader, uint64_t segment, uint64_t offset,
                          uint64_t size, uint8_t *ret_bytes)
{
    char name[SEGMENT_NAME_SIZE];
    ssize_t got;

    segment_name(segment, name);
    got = (ssize_t)directory_read(reader->directory, name, offset, size, ret_bytes);
    if (got < 0)
        reader->error = (int)-got;
    else
        read_meter_add(reader->meter, (uint64_t)got);
    return got;
}

void store_reader_feed(struct store_reader *reader, struct store_copy *copy)
{
    uint64_t offset, size;
    uint8_t *data;
    ssize_t got;

    store_scan_want(&copy->scan, &offset, &size);
    data = mem_resize(NULL, size, 1);
    got = store_reader_read(reader, copy->segment, offset, size, data);
    store_scan_feed(&copy->scan, bytes_of(data, (size_t)MAX(got, 0)), got < 0 ? (int)-got : 0);
    mem_free(data);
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
    (void)store_step(reader->store, &event, effects, &result);
    mem_free(data);
}

static bool opened(const struct store_reader *reader)
{
    struct store_status status;

    store_status(reader->store, &status);
    return status.opened;
}

/* Runs recovery to its end. Each result of a read makes the store ask for the next ones. */
static void recover(struct store_reader *reader, const struct store_options *options)
{
    struct effects asked = {0}, next = {0};

    reader->store = store_new(options, reader->listed, reader->count, &asked);
    while (!opened(reader) && !read_meter_is_abandoned(reader->meter)) {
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
    reader->directory = directory;
    recover(reader, &read_only);
    return opened(reader) ? 0 : -ECANCELED;
}

void store_reader_fini(struct store_reader *reader)
{
    if (!reader->store)
        return;
    store_free(reader->store);
    mem_free(reader->listed);
    *reader = (struct store_reader){0};
}

bool store_reader_log_has_id(int directory, uint64_t store_id)
{
    CLEANUP(mem_freep) struct store_segment *files = NULL;
    struct store_reader reader = {.directory = directory};
    unsigned count = 0;

    if (segments_list(directory, &files, &count) < 0)
        return false;
    for (unsigned i = 0; i < count; i++) {
        const struct log_location location = {.store_id = store_id, .segment = files[i].id};
        uint8_t head[LOG_CHUNK_SIZE];
        struct log_chunk chunk;

        if (store_reader_read(&reader, files[i].id, 0, sizeof(head), head) == sizeof(head) &&
            log_decode_chunk(location, bytes_of(head, sizeof(head)), &chunk) == 0)
            return true;
    }
    return false;
}

bool store_reader_state(int directory, struct buffer *bytes, struct state_file *ret_state)
{
    return directory >= 0 && directory_read_whole(directory, "state", bytes) == 0 &&
           state_file_decode(buffer_bytes(bytes), ret_state) == 0;
}

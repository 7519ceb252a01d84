/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/bench/floor_log.h"

#include "node/store/log/crc32c.h"
#include "proto/base/memory.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* In the log, then key and value. `crc` covers all behind it. */
struct record {
    uint32_t crc;
    uint32_t key_size, value_size;
    uint32_t changes; /* how often the key was put */
};

void floor_check(bool good, const char *what)
{
    if (good)
        return;
    perror(what);
    exit(EXIT_FAILURE);
}

static uint64_t hash_of(struct bytes key)
{
    uint64_t hash = key.size, word;

    for (size_t at = 0; at < key.size; at += sizeof(word)) {
        word = 0;
        memcpy(&word, key.data + at, MIN(key.size - at, sizeof(word)));
        hash = (hash ^ word) * UINT64_C(0x9e3779b97f4a7c15);
        hash ^= hash >> 32;
    }
    return hash | 1;
}

/* The record that begins at `data`, checked. */
static bool record_is(const uint8_t *data, size_t size, struct bytes key, struct record *ret_record)
{
    memcpy(ret_record, data, sizeof(*ret_record));
    floor_check(crc32c(0, bytes_of(data + 4, size - 4)) == ret_record->crc, "record");
    return ret_record->key_size == key.size &&
           memcmp(data + sizeof(*ret_record), key.data, key.size) == 0;
}

static const uint8_t *record_at(struct floor_log *log, const struct floor_entry *entry)
{
    ssize_t got;

    if (entry->offset >= log->size)
        return log->chunk.data + (entry->offset - log->size);
    got = pread(log->fd, log->scratch, entry->size, (off_t)entry->offset);
    floor_check(got == (ssize_t)entry->size, "pread");
    return log->scratch;
}

/* The key's entry and record, or a free entry; `ret_data` NULL: there is none. */
static struct floor_entry *look_up(struct floor_log *log, struct bytes key,
                                   struct record *ret_record, const uint8_t **ret_data)
{
    const uint64_t hash = hash_of(key);

    *ret_data = NULL;
    for (uint64_t i = hash >> 20;; i++) {
        struct floor_entry *entry = &log->index[i & log->index_mask];
        const uint8_t *data;

        if (entry->hash == 0)
            return entry;
        if (entry->hash != hash)
            continue;
        data = record_at(log, entry);
        if (record_is(data, entry->size, key, ret_record)) {
            *ret_data = data;
            return entry;
        }
    }
}

void floor_log_put(struct floor_log *log, struct bytes key, struct bytes value)
{
    struct record record = {0};
    const uint8_t *old;
    struct floor_entry *entry = look_up(log, key, &record, &old);
    const size_t at = log->chunk.size;
    uint8_t *data;

    if (!old) {
        entry->hash = hash_of(key);
        floor_check(++log->index_used < log->index_mask, "index");
    }
    record.changes++;
    record.key_size = (uint32_t)key.size;
    record.value_size = (uint32_t)value.size;
    entry->offset = (log->size + at) & ((UINT64_C(1) << 40) - 1);
    entry->size = (sizeof(record) + key.size + value.size) & 0xffffff;
    buffer_append(&log->chunk, &record, sizeof(record));
    buffer_append(&log->chunk, key.data, key.size);
    buffer_append(&log->chunk, value.data, value.size);
    data = log->chunk.data + at;
    record.crc = crc32c(0, bytes_of(data + 4, entry->size - 4));
    memcpy(data, &record.crc, sizeof(record.crc));
}

void floor_log_write(struct floor_log *log)
{
    ssize_t written;

    if (log->chunk.size == 0)
        return;
    written = pwrite(log->fd, log->chunk.data, log->chunk.size, (off_t)log->size);
    floor_check(written == (ssize_t)log->chunk.size, "pwrite");
    log->size += log->chunk.size;
    buffer_clear(&log->chunk);
}

uint32_t floor_log_get(struct floor_log *log, struct bytes key, uint8_t *ret_value)
{
    struct record record;
    const uint8_t *data;

    (void)look_up(log, key, &record, &data);
    if (!data)
        return 0;
    memcpy(ret_value, data + sizeof(record) + record.key_size, record.value_size);
    return record.value_size;
}

void floor_log_open(struct floor_log *log, const char *path, uint64_t keys)
{
    uint64_t size = 1;

    while (size < keys * 4)
        size *= 2;
    log->index = mem_alloc(size * sizeof(*log->index));
    log->index_mask = size - 1;
    log->fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    floor_check(log->fd >= 0, path);
}

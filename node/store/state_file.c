/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/state_file.h"

#include <stdio.h>

bool store_file_features(const char *format, char ret_error[static NODE_ERROR_SIZE])
{
    static const char label[] = "\nfeatures ";
    const char *line = strstr(format, label);

    if (!line)
        return false;
    line += strlen(label);
    (void)snprintf(
        ret_error, NODE_ERROR_SIZE,
        "store/FORMAT says that the store needs what this version of shoald does not know: "
        "%.*s",
        (int)MIN(strcspn(line, "\n"), (size_t)100), line);
    return true;
}

void store_file_encode(const struct store_file *file, struct buffer *buffer)
{
    size_t boot_size = strnlen(file->boot_id, STORE_BOOT_SIZE - 1);

    assert(file->loops <= UINT8_MAX);
    small_file_begin(buffer, file->purged_below ? STORE_STATE_MAGIC_PURGED : STORE_STATE_MAGIC);
    buffer_append_u64(buffer, file->store_id);
    buffer_append_u64(buffer, file->incarnation);
    buffer_append_u64(buffer, 0); /* unused */
    buffer_append_u8(buffer, file->clean);
    buffer_append_u8(buffer, file->lost_history);
    buffer_append_u8(buffer, (uint8_t)boot_size);
    buffer_append(buffer, file->boot_id, boot_size);
    buffer_append_u64(buffer, file->log_end.segment);
    buffer_append_u64(buffer, file->log_end.offset);
    buffer_append_u32(buffer, (uint32_t)file->layout.size);
    buffer_append(buffer, file->layout.data, file->layout.size);
    buffer_append_u8(buffer, (uint8_t)file->loops);
    buffer_append_u8(buffer, file->recovered);
    buffer_append_u32(buffer, (uint32_t)file->epoch.size);
    buffer_append(buffer, file->epoch.data, file->epoch.size);
    buffer_append_u64(buffer, file->purged_below);
    buffer_append_u64(buffer, file->horizon);
    buffer_append_u64(buffer, file->entered_wall_ms);
    buffer_append_u64(buffer, file->outdated_below);
}

int store_file_decode(struct bytes bytes, struct store_file *ret_file)
{
    struct store_file file = {0};
    struct reader reader = {0};
    struct bytes boot;

    if (!small_file_open(bytes, STORE_STATE_MAGIC, &reader) &&
        !small_file_open(bytes, STORE_STATE_MAGIC_PURGED, &reader))
        return STORE_FILE_E_DAMAGED;
    file.store_id = reader_u64(&reader);
    file.incarnation = reader_u64(&reader);
    (void)reader_u64(&reader);
    file.clean = reader_u8(&reader);
    file.lost_history = reader_u8(&reader);
    boot = reader_bytes(&reader, reader_u8(&reader));
    if (reader.rest.size > 0) { /* older versions do not say it */
        file.log_end.segment = reader_u64(&reader);
        file.log_end.offset = reader_u64(&reader);
    }
    if (reader.rest.size > 0)
        file.layout = reader_bytes(&reader, reader_u32(&reader));
    if (reader.rest.size > 0)
        file.loops = reader_u8(&reader);
    if (reader.rest.size > 0)
        file.recovered = reader_u8(&reader);
    if (reader.rest.size > 0)
        file.epoch = reader_bytes(&reader, reader_u32(&reader));
    if (reader.rest.size > 0)
        file.purged_below = reader_u64(&reader);
    if (reader.rest.size > 0)
        file.horizon = reader_u64(&reader);
    if (reader.rest.size > 0)
        file.entered_wall_ms = reader_u64(&reader);
    if (reader.rest.size > 0)
        file.outdated_below = reader_u64(&reader);
    if (reader.failed || boot.size >= STORE_BOOT_SIZE)
        return STORE_FILE_E_CUT;
    if (boot.size > 0)
        memcpy(file.boot_id, boot.data, boot.size);
    *ret_file = file;
    return 0;
}

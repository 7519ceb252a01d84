/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/state_file.h"

#include "proto/base/text.h"

#include <stdio.h>

static const char features_label[] = "features";
static const char compression_name[] = "compression";

/* Takes " NAME" off the front of the text, if it is there. */
static bool take_feature(struct bytes *text, const char *name)
{
    const size_t size = 1 + strlen(name);

    if (text->size <= size || text->data[0] != ' ' || memcmp(text->data + 1, name, size - 1) != 0 ||
        (text->data[size] != ' ' && text->data[size] != '\n'))
        return false;
    *text = bytes_of(text->data + size, text->size - size);
    return true;
}

bool store_format_take_features(struct bytes *format, uint32_t *features,
                                char ret_error[static NODE_ERROR_SIZE])
{
    const size_t label_size = strlen(features_label);
    struct bytes names;
    size_t at = 1, shown = 0;

    while (at + label_size < format->size &&
           (format->data[at - 1] != '\n' ||
            memcmp(format->data + at, features_label, label_size) != 0))
        at++;
    if (at + label_size >= format->size)
        return true;
    names = bytes_of(format->data + at + label_size, format->size - at - label_size);
    format->size = at;
    for (unsigned feature = 0; feature < FEATURE_COUNT; feature++)
        *features |= take_feature(&names, feature_name(feature)) ? feature_bit(feature) : 0;
    *features |= take_feature(&names, compression_name) ? STORE_FEATURE_COMPRESSION : 0;
    if (bytes_equal(names, bytes_of_string("\n")))
        return true;
    while (shown < MIN(names.size, 100) && names.data[shown] >= ' ')
        shown++;
    (void)snprintf(
        ret_error, NODE_ERROR_SIZE,
        "store/FORMAT says that the store needs what this version of shoald does not know:%.*s",
        (int)shown, (const char *)names.data);
    return false;
}

void store_format_append_features(struct buffer *format, uint32_t features)
{
    if (features == 0)
        return;
    text_append(format, features_label);
    for (unsigned feature = 0; feature < FEATURE_COUNT; feature++) {
        if (features & feature_bit(feature)) {
            buffer_append_u8(format, ' ');
            text_append(format, feature_name(feature));
        }
    }
    if (features & STORE_FEATURE_COMPRESSION) {
        buffer_append_u8(format, ' ');
        text_append(format, compression_name);
    }
    buffer_append_u8(format, '\n');
}

void state_file_encode(const struct state_file *file, struct buffer *buffer)
{
    size_t boot_size = strnlen(file->boot_id, STORE_BOOT_SIZE - 1);
    const struct bytes optional[] = {file->sorted,  file->solo_runs,     file->bookmarks,
                                     file->moments, file->withheld_runs, file->member_stores};
    const bool has_scrub = file->scrub.ended_wall_ms != 0;
    size_t count = ARRAY_SIZE(optional);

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
    buffer_append_u8(buffer, file->trusted);
    buffer_append_u64(buffer, file->starts);
    buffer_append_u32(buffer, (uint32_t)file->peer_starts.size);
    buffer_append(buffer, file->peer_starts.data, file->peer_starts.size);
    while (!has_scrub && count > 0 && optional[count - 1].size == 0)
        count--;
    for (size_t i = 0; i < count; i++) {
        buffer_append_u32(buffer, (uint32_t)optional[i].size);
        buffer_append(buffer, optional[i].data, optional[i].size);
    }
    if (has_scrub) {
        buffer_append_u64(buffer, file->scrub.next);
        buffer_append_u64(buffer, file->scrub.last);
        buffer_append_u64(buffer, file->scrub.ended_wall_ms);
    }
}

int state_file_decode(struct bytes bytes, struct state_file *ret_file)
{
    struct state_file file = {0};
    struct reader reader = {0};
    struct bytes boot;

    if (!small_file_open(bytes, STORE_STATE_MAGIC, &reader) &&
        !small_file_open(bytes, STORE_STATE_MAGIC_PURGED, &reader))
        return STATE_FILE_E_DAMAGED;
    file.store_id = reader_u64(&reader);
    file.incarnation = reader_u64(&reader);
    (void)reader_u64(&reader);
    file.clean = reader_u8(&reader);
    file.lost_history = reader_u8(&reader);
    boot = reader_bytes(&reader, reader_u8(&reader));
    if (reader.rest.size > 0) { /* Older releases did not write the fields from here on. */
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
    if (reader.rest.size > 0) {
        file.trusted = reader_u8(&reader);
        file.starts = reader_u64(&reader);
        file.peer_starts = reader_bytes(&reader, reader_u32(&reader));
    }
    if (reader.rest.size > 0)
        file.sorted = reader_bytes(&reader, reader_u32(&reader));
    if (reader.rest.size > 0)
        file.solo_runs = reader_bytes(&reader, reader_u32(&reader));
    if (reader.rest.size > 0)
        file.bookmarks = reader_bytes(&reader, reader_u32(&reader));
    if (reader.rest.size > 0)
        file.moments = reader_bytes(&reader, reader_u32(&reader));
    if (reader.rest.size > 0)
        file.withheld_runs = reader_bytes(&reader, reader_u32(&reader));
    if (reader.rest.size > 0)
        file.member_stores = reader_bytes(&reader, reader_u32(&reader));
    /* Fewer bytes than this are only the zeroes that pad a file written on a full disk. */
    if (reader.rest.size >= 3 * sizeof(uint64_t)) {
        file.scrub.next = reader_u64(&reader);
        file.scrub.last = reader_u64(&reader);
        file.scrub.ended_wall_ms = reader_u64(&reader);
    }
    if (reader.failed || boot.size >= STORE_BOOT_SIZE)
        return STATE_FILE_E_CUT;
    if (boot.size > 0)
        memcpy(file.boot_id, boot.data, boot.size);
    *ret_file = file;
    return 0;
}

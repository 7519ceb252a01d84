/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/files/salvage.h"

#include "proto/tool/backup/files/entry.h"

#include <errno.h>

/* Appends `size` bytes from the offset `cursor->wanted` to `cursor->entries`. Returns false if some
 * of them are in a damaged frame. */
static bool read_entries(struct salvage_cursor *cursor, uint32_t size)
{
    const uint64_t first = cursor->wanted, end = first + size;
    struct stream *data = &cursor->files.data;

    cursor->wanted = end;
    while (size > 0 && cursor->at < end && !cursor->data_ended) {
        const bool skips = cursor->at < first;
        const struct bytes piece = stream_take(data, (skips ? first : end) - cursor->at);

        if (!skips)
            buffer_append(&cursor->entries, piece.data, piece.size);
        cursor->at += piece.size;
        if (piece.size > 0)
            continue;
        cursor->data_ended = !stream_resume(data);
        cursor->at = data->frames * STREAM_FRAME_SIZE; /* all frames but the last are full */
    }
    return cursor->entries.size == size;
}

/* Decodes the next entry without the help of the index, and returns its size. Returns 0 if the data
 * has ended or cannot be read. */
static size_t peek_entry(struct stream *data, struct backup_entry *ret_entry)
{
    for (size_t wanted = 1; wanted <= ITEM_SIZE_MAX;) {
        const struct bytes bytes = stream_peek(data, wanted);
        struct shoal_bytes rest = shoal_view(bytes.data, bytes.size);

        if (bytes.size < wanted)
            return 0;
        if (backup_entry_next(&rest, ret_entry))
            return bytes.size - rest.size;
        wanted = data->ended ? bytes.size + 1 : 2 * bytes.size;
    }
    return 0;
}

static void advance_by_data(struct salvage *salvage, struct salvage_cursor *cursor)
{
    struct stream *data = &cursor->files.data;
    struct backup_entry entry;
    size_t size;

    /* Nothing has been read yet, so perhaps only the file's header is damaged. */
    if (data->outcome != 0 && cursor->wanted == 0 && stream_resume(data))
        cursor->at = data->frames * STREAM_FRAME_SIZE;
    while (cursor->at == cursor->wanted && (size = peek_entry(data, &entry)) > 0) {
        const struct shoal_entry *listed = &entry.listed;
        const bool is_register =
            shoal_entry_version(listed) > 0 || backup_entry_is_unwritten(&entry);

        cursor->position = backup_position(salvage->info, listed->bucket, listed->key, is_register);
        cursor->unseen -=
            MIN(cursor->unseen, item_weight(&(struct layer_item){.size = (uint32_t)size}));
        cursor->lost = !read_entries(cursor, (uint32_t)size);
        /* A damaged key is skipped, because its names may be too damaged to give its position. */
        if (!entry.damaged)
            return;
        buffer_clear(&cursor->entries);
    }
    if (cursor->at != cursor->wanted || data->outcome != 0 || stream_peek(data, 1).size > 0) {
        cursor->state = SALVAGE_BLIND;
        salvage->doubts->unknown_layers++;
        return;
    }
    cursor->state = SALVAGE_ENDED;
    /* The weight that was not seen belongs to items without entries, which are deletions. */
    if (cursor > salvage->cursors)
        salvage->doubts->deletions += cursor->unseen / item_weight(&(struct layer_item){0});
}

static void advance(struct salvage *salvage, struct salvage_cursor *cursor)
{
    const struct layer_item *item = &cursor->files.item;

    buffer_clear(&cursor->entries);
    if (cursor->state == SALVAGE_BY_INDEX && layer_read_item(&cursor->files, salvage->part)) {
        cursor->position = item->position;
        cursor->unseen -= MIN(cursor->unseen, item_weight(item));
        cursor->lost = !read_entries(cursor, item->size);
    } else if (cursor->files.index.outcome == 0) {
        cursor->state = SALVAGE_ENDED;
    } else {
        cursor->state = SALVAGE_BY_DATA;
        advance_by_data(salvage, cursor);
    }
}

static bool open_file(struct backup_dir *dir, const struct layer *layer, enum stream_kind kind,
                      struct stream *stream)
{
    struct path path;

    layer_open_stream(dir, layer, kind, stream);
    if (stream->outcome >= 0 || stream->outcome == -ENOENT || stream->outcome == -EIO)
        return true;
    dir_layer_path(dir, layer->id, kind, &path);
    return dir_fail_reading(dir, &path, stream->outcome);
}

bool salvage_open(struct salvage *salvage, struct backup_dir *dir, struct layer_span span)
{
    salvage->part = span.part;
    for (salvage->count = 0; salvage->count < span.count;) {
        const struct layer *layer = &span.layers[salvage->count];
        struct salvage_cursor *cursor = &salvage->cursors[salvage->count++];

        *cursor = (struct salvage_cursor){.unseen = layer->weight};
        if (!open_file(dir, layer, STREAM_INDEX, &cursor->files.index) ||
            !open_file(dir, layer, STREAM_DATA, &cursor->files.data))
            return false;
        advance(salvage, cursor);
    }
    return true;
}

static bool has_position(const struct salvage_cursor *cursor)
{
    return cursor->state == SALVAGE_BY_INDEX || cursor->state == SALVAGE_BY_DATA;
}

bool salvage_next(struct salvage *salvage, struct buffer *entries, struct salvaged *ret_salvaged)
{
    struct salvage_cursor *const end = salvage->cursors + salvage->count;
    const struct salvage_cursor *newest = NULL;

    for (const struct salvage_cursor *at = salvage->cursors; at < end; at++)
        if (has_position(at) && (!newest || at->position <= newest->position))
            newest = at;
    if (!newest)
        return false;
    *ret_salvaged = (struct salvaged){newest->position, newest->lost ? BACKUP_KEY_LOST : 0};
    buffer_clear(entries);
    for (struct salvage_cursor *at = salvage->cursors; at < end; at++) {
        if (at > newest && at->state == SALVAGE_BLIND && !ret_salvaged->fault)
            ret_salvaged->fault = BACKUP_KEY_IN_DOUBT;
        if (!has_position(at) || at->position != ret_salvaged->position)
            continue;
        if (!at->lost && (at == newest || at->entries.size > 0)) {
            buffer_clear(entries);
            buffer_append(entries, at->entries.data, at->entries.size);
        }
        advance(salvage, at);
    }
    return true;
}

void salvage_close(struct salvage *salvage)
{
    for (unsigned i = 0; i < salvage->count; i++) {
        layer_close_stream(&salvage->cursors[i].files.index);
        layer_close_stream(&salvage->cursors[i].files.data);
        buffer_fini(&salvage->cursors[i].entries);
    }
    salvage->count = 0;
}

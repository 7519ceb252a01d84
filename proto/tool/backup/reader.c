/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/memory.h"
#include "proto/tool/backup/files/entry.h"
#include "proto/tool/backup/files/salvage.h"

struct backup_reader {
    struct backup_dir *dir;
    struct manifest manifest;
    unsigned next_part, end_part;
    struct stack stack;
    struct salvage salvage; /* takes the place of the stack for the rest of a damaged part */
    struct backup_doubts doubts;
    uint64_t position, count;
    bool has_position;       /* `position` belongs to the present part */
    enum backup_fault fault; /* the fault at `position` */
    struct buffer entries;   /* the entries at `position` */
    struct shoal_bytes rest;
};

static struct backup_reader *reader_new(struct backup_dir *dir)
{
    struct backup_reader *reader = mem_alloc(sizeof(*reader));

    reader->dir = dir;
    reader->end_part = PARTS;
    reader->salvage.info = &reader->manifest.info;
    reader->salvage.doubts = &reader->doubts;
    return reader;
}

struct backup_reader *backup_reader_new(struct backup_dir *dir, const struct backup_info *info)
{
    CLEANUP(mem_freep) struct backup_reader *reader = reader_new(dir);
    const struct backup_file file = {.number = info->number, .generation = info->generation};

    return dir_load_file(dir, file, &reader->manifest) ? TAKE(reader) : NULL;
}

struct backup_reader *backup_reader_of(struct backup_dir *dir, const struct manifest *manifest)
{
    struct backup_reader *reader = reader_new(dir);

    reader->manifest = *manifest;
    return reader;
}

static struct layer_span span_of(const struct backup_reader *reader, unsigned number)
{
    const struct part *part = &reader->manifest.parts[number];

    return (struct layer_span){number, part->layer_count, part->layers};
}

/* The salvage begins at the start of the part, so this skips the positions that the stack has
 * returned already. */
static bool next_salvaged(struct backup_reader *reader)
{
    struct salvaged salvaged;

    while (salvage_next(&reader->salvage, &reader->entries, &salvaged)) {
        if (reader->has_position && salvaged.position <= reader->position)
            continue;
        reader->has_position = false;
        reader->position = salvaged.position;
        reader->fault = salvaged.fault;
        reader->rest = shoal_view(reader->entries.data, reader->entries.size);
        return true;
    }
    salvage_close(&reader->salvage);
    return false;
}

/* Loads the entries of the next position, which may have none. Returns false at the end, or after a
 * failure. */
static bool next_position(struct backup_reader *reader)
{
    const struct layer_item *item;

    if (reader->salvage.count > 0 && next_salvaged(reader))
        return true;
    reader->fault = BACKUP_KEY_INTACT;
    while (!(item = stack_next(&reader->stack))) {
        if (reader->stack.failed || reader->next_part == reader->end_part)
            return false;
        stack_close(&reader->stack);
        reader->has_position = false;
        if (!stack_open(&reader->stack, reader->dir, span_of(reader, reader->next_part++), true))
            return false;
    }
    buffer_clear(&reader->entries);
    for (struct bytes piece; (piece = stack_entries(&reader->stack)).size > 0;)
        buffer_append(&reader->entries, piece.data, piece.size);
    if (reader->stack.failed)
        return false;
    reader->position = item->position;
    reader->has_position = true;
    reader->rest = shoal_view(reader->entries.data, item->size);
    return true;
}

/* Returns whether an entry is left at this position. */
static bool skip_unwritten(struct backup_reader *reader)
{
    struct backup_entry entry;

    for (struct shoal_bytes rest = reader->rest;
         rest.size > 0 && backup_entry_next(&rest, &entry) && backup_entry_is_unwritten(&entry);)
        reader->rest = rest;
    return reader->rest.size > 0;
}

bool backup_read(struct backup_reader *reader, struct backup_record *ret_record)
{
    struct backup_entry entry = {0};

    dir_forget_error(reader->dir);
    while (!skip_unwritten(reader)) {
        if (!next_position(reader))
            return false;
        if (reader->fault == BACKUP_KEY_LOST)
            break;
    }
    *ret_record = (struct backup_record){
        .position = reader->position, .fault = reader->fault, .entry = reader->rest};
    if (reader->rest.size > 0 && backup_entry_next(&reader->rest, &entry))
        ret_record->key = backup_entry_key(&entry);
    if (!ret_record->key) {
        reader->rest.size = 0;
        reader->has_position = reader->salvage.count == 0 && reader->position > 0;
        /* Step back, so that the salvage reports this position too. */
        reader->position -= reader->has_position;
        ret_record->fault = BACKUP_KEY_LOST;
        return reader->salvage.count > 0 || stack_fail(&reader->stack);
    }
    ret_record->damaged = entry.damaged;
    ret_record->entry.size -= reader->rest.size;
    ret_record->key->line = ++reader->count;
    ret_record->key->source = reader->manifest.info.limits;
    return true;
}

void backup_release_entry(struct backup_reader *reader)
{
    if (reader->rest.size == 0 && reader->entries.capacity > STREAM_FRAME_SIZE)
        buffer_fini(&reader->entries);
}

bool backup_skip_damage(struct backup_reader *reader)
{
    stack_close(&reader->stack);
    reader->stack.failed = false;
    reader->rest.size = 0;
    return reader->dir->error_is_damage &&
           salvage_open(&reader->salvage, reader->dir, span_of(reader, reader->next_part - 1));
}

unsigned backup_marks(const struct backup_reader *reader)
{
    return manifest_marks(reader->dir, &reader->manifest);
}

struct backup_doubts backup_doubts(const struct backup_reader *reader)
{
    return reader->doubts;
}

void backup_reader_limit(struct backup_reader *reader, uint64_t position)
{
    stack_close(&reader->stack);
    salvage_close(&reader->salvage);
    reader->rest.size = 0;
    reader->next_part = (unsigned)(position >> (64 - PART_BITS));
    reader->end_part = reader->next_part + 1;
}

void backup_reader_free(struct backup_reader *reader)
{
    if (!reader)
        return;
    stack_close(&reader->stack);
    salvage_close(&reader->salvage);
    buffer_fini(&reader->entries);
    mem_free(reader);
}

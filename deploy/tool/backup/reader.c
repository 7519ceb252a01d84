/* SPDX-License-Identifier: Apache-2.0 */
#include "deploy/tool/backup/files/entry.h"
#include "deploy/tool/backup/files/layer.h"
#include "proto/base/memory.h"

struct backup_reader {
    struct backup_dir *dir;
    struct manifest manifest;
    unsigned next_part;
    struct stack stack;
    uint64_t position, count;
    struct buffer entries; /* of that position */
    struct shoal_bytes rest;
};

size_t backup_index(const struct backup_dir *dir, uint64_t number)
{
    const size_t index = LOWER_BOUND(i, (unsigned)dir->count, dir->files[i].number < number);

    return index < dir->count && dir->files[index].number == number ? index : dir->count;
}

struct backup_reader *backup_reader_new(struct backup_dir *dir, const struct backup_info *info)
{
    CLEANUP(mem_freep) struct backup_reader *reader = mem_alloc(sizeof(*reader));
    const size_t index = backup_index(dir, info->number);

    assert(index < dir->count);
    reader->dir = dir;
    return dir_load(dir, index, &reader->manifest) ? TAKE(reader) : NULL;
}

/* Loads the entries of the next position, which may have none. False: the end, or a failure. */
static bool next_position(struct backup_reader *reader)
{
    const struct layer_item *item;

    while (!(item = stack_next(&reader->stack))) {
        const struct part *part = &reader->manifest.parts[reader->next_part];

        if (reader->stack.failed || reader->next_part == PARTS)
            return false;
        stack_close(&reader->stack);
        if (!stack_open(&reader->stack, reader->dir,
                        (struct layer_span){reader->next_part++, part->layer_count, part->layers},
                        true))
            return false;
    }
    buffer_clear(&reader->entries);
    for (struct bytes piece; (piece = stack_entries(&reader->stack)).size > 0;)
        buffer_append(&reader->entries, piece.data, piece.size);
    reader->position = item->position;
    reader->rest = shoal_view(reader->entries.data, reader->stack.failed ? 0 : item->size);
    return !reader->stack.failed;
}

bool backup_read(struct backup_reader *reader, struct backup_record *ret_record)
{
    struct backup_entry entry;

    dir_forget_error(reader->dir);
    while (reader->rest.size == 0)
        if (!next_position(reader))
            return false;
    if (!backup_entry_next(&reader->rest, &entry))
        return stack_fail(&reader->stack);
    *ret_record = (struct backup_record){
        .position = reader->position, .key = backup_entry_key(&entry), .damaged = entry.damaged};
    if (!ret_record->key)
        return stack_fail(&reader->stack);
    if (reader->rest.size == 0 && reader->entries.capacity > STREAM_FRAME_SIZE)
        buffer_fini(&reader->entries); /* a restore needs the room for this large key */
    ret_record->key->line = ++reader->count;
    ret_record->key->source = reader->manifest.info.limits;
    return true;
}

void backup_skip_damage(struct backup_reader *reader)
{
    stack_close(&reader->stack);
    reader->stack.failed = false;
    reader->rest.size = 0;
}

void backup_reader_free(struct backup_reader *reader)
{
    if (!reader)
        return;
    stack_close(&reader->stack);
    buffer_fini(&reader->entries);
    mem_free(reader);
}

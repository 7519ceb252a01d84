/* SPDX-License-Identifier: Apache-2.0
 *
 * A radix sort on the disk: a pile that is too large for one run is dealt into smaller ones, by the
 * highest bits in which its positions differ.
 *
 *     record   position u64 | size u32 | bytes */
#include "proto/tool/backup/whole/pile.h"

#include "proto/base/bits.h"
#include "proto/base/memory.h"

enum { HEAD_SIZE = 12, IN_MEMORY_MAX = 32 << 10, DEAL_BITS = 4, DEAL_PILES = 1 << DEAL_BITS };

static bool move_to_file(struct backup_dir *dir, struct pile *pile)
{
    CLEANUP(buffer_fini) struct buffer records = pile->stream.frame;
    uint8_t id[STREAM_ID_SIZE];

    pile->stream.frame = (struct buffer){0};
    if (!dir_draw_id(dir, id) || !dir_create(dir, id, STREAM_DATA, &pile->stream))
        return false;
    stream_write(&pile->stream, buffer_bytes(&records));
    return true;
}

bool pile_add(struct backup_dir *dir, struct pile *pile, uint64_t position, struct bytes record)
{
    uint8_t head[16];

    assert(record.size <= UINT32_MAX);
    bytes_store64(head, position);
    bytes_store64(head + 8, record.size);
    pile->lowest = pile->size == 0 ? position : MIN(pile->lowest, position);
    pile->highest = MAX(pile->highest, position);
    pile->count++;
    pile->size += HEAD_SIZE + record.size;
    if (pile->size <= IN_MEMORY_MAX) {
        buffer_append(&pile->stream.frame, head, HEAD_SIZE);
        buffer_append(&pile->stream.frame, record.data, record.size);
        return true;
    }
    if (!pile->stream.file && !move_to_file(dir, pile))
        return false;
    stream_write(&pile->stream, bytes_of(head, HEAD_SIZE));
    stream_write(&pile->stream, record);
    return dir_check_writing(dir, &pile->stream);
}

void pile_clear(struct backup_dir *dir, struct pile *pile)
{
    dir_discard(dir, &pile->stream);
    *pile = (struct pile){0};
}

/* --- reading --- */

static bool take_next(struct backup_dir *dir, struct pile *pile, const struct pile_visitor *visitor)
{
    struct stream *stream = &pile->stream;
    struct bytes bytes = stream_peek(stream, HEAD_SIZE);
    const size_t size = HEAD_SIZE + (bytes.size >= HEAD_SIZE ? bytes_load32(bytes.data + 8) : 0);

    if (size > pile->size || (bytes = stream_peek(stream, size)).size < size)
        return dir_fail(dir, "a temporary file in %.800s cannot be read back", dir->path);
    stream->taken += size;
    pile->size -= size;
    return visitor->take(visitor->context, bytes_load64(bytes.data),
                         bytes_of(bytes.data + HEAD_SIZE, size - HEAD_SIZE));
}

/* Gives all records to `take` in the order in which they were added, and empties the pile. */
static bool take_all(struct backup_dir *dir, struct pile *pile, const struct pile_visitor *visitor)
{
    bool good = !pile->stream.file || dir_reread(dir, &pile->stream);

    while (good && pile->size > 0)
        good = take_next(dir, pile, visitor);
    pile_clear(dir, pile);
    return good;
}

struct dealing {
    struct backup_dir *dir;
    struct pile *piles;
    unsigned shift, mask;
    const struct pile_visitor *waiting; /* may be NULL */
};

static bool deal(void *context, uint64_t position, struct bytes record)
{
    const struct dealing *dealing = context;

    return pile_add(dealing->dir, &dealing->piles[position >> dealing->shift & dealing->mask],
                    position, record) &&
           (!dealing->waiting || dealing->waiting->keep_up(dealing->waiting->context));
}

bool pile_move(struct backup_dir *dir, struct pile *pile, struct pile *to)
{
    struct dealing dealing = {.dir = dir, .piles = to};

    return take_all(dir, pile, &(struct pile_visitor){.take = deal, .context = &dealing});
}

/* NOLINTNEXTLINE(misc-no-recursion): each level uses up DEAL_BITS of a position. */
bool pile_visit(struct backup_dir *dir, struct pile *pile, const struct pile_visitor *visitor)
{
    CLEANUP(mem_freep) struct pile *piles = NULL;
    struct dealing dealing = {.dir = dir, .mask = DEAL_PILES - 1, .waiting = visitor};
    bool good;

    if (pile->size == 0)
        return true;
    if (pile->size + pile->count * PILE_RECORD_BYTES <= PILE_RUN_BYTES ||
        pile->lowest == pile->highest)
        return take_all(dir, pile, visitor) && visitor->end_run(visitor->context);
    dealing.piles = piles = mem_alloc(DEAL_PILES * sizeof(*piles));
    dealing.shift = MAX(BITS_LAST(pile->lowest ^ pile->highest) + 1, DEAL_BITS) - DEAL_BITS;
    good = take_all(dir, pile, &(struct pile_visitor){.take = deal, .context = &dealing});
    for (unsigned i = 0; i < DEAL_PILES; i++) {
        good = good && pile_visit(dir, &piles[i], visitor);
        pile_clear(dir, &piles[i]);
    }
    return good;
}

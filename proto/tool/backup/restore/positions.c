/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/restore/positions.h"

#include "proto/base/memory.h"
#include "proto/tool/io/temporary.h"

#include <errno.h>
#include <stdlib.h>

enum { READ_AT_ONCE = 512 };

struct run {
    size_t read;        /* how many of the run's positions were read from the file */
    unsigned at, count; /* the next index in `part`, and how much of it is filled */
    uint64_t part[READ_AT_ONCE];
};

static int ascending(const void *one, const void *other)
{
    const uint64_t a = *(const uint64_t *)one, b = *(const uint64_t *)other;

    return (a > b) - (a < b);
}

static void sort_last(struct positions *set)
{
    if (set->last.size > 0)
        qsort(set->last.data, set->last.size / sizeof(uint64_t), sizeof(uint64_t), ascending);
}

void positions_add(struct positions *set, uint64_t position)
{
    if (set->error)
        return;
    buffer_append(&set->last, &position, sizeof(position));
    if (set->last.size < set->run_size * sizeof(position))
        return;
    sort_last(set);
    if (!set->file)
        set->file = temporary_open();
    if (!set->file || fwrite(set->last.data, set->last.size, 1, set->file) != 1 ||
        fflush(set->file) != 0)
        set->error = errno ? errno : EIO; /* NOLINT(clang-analyzer-unix.Errno): hence EIO */
    set->run_count++;
    buffer_clear(&set->last);
}

void positions_rewind(struct positions *set)
{
    if (!set->cursors)
        sort_last(set);
    mem_free(set->cursors);
    set->cursors = mem_alloc((set->run_count + 1) * sizeof(*set->cursors));
    set->last_at = 0;
    set->asked = 0;
}

/* Reads the next positions of a run from the file. Returns false at the end of the run, or after a
 * failure, which sets `set->error`. */
static bool read_on(struct positions *set, size_t index)
{
    struct run *run = &set->cursors[index];
    const size_t count = MIN(set->run_size - run->read, READ_AT_ONCE);
    const size_t offset = (index * set->run_size + run->read) * sizeof(uint64_t);

    if (count == 0)
        return false;
    errno = 0;
    if (fseeko(set->file, (off_t)offset, SEEK_SET) != 0 ||
        fread(run->part, sizeof(uint64_t), count, set->file) != count) {
        set->error = errno ? errno : EIO;
        return false;
    }
    run->read += count;
    run->at = 0;
    run->count = (unsigned)count;
    return true;
}

static bool run_has(struct positions *set, size_t index, uint64_t position)
{
    struct run *run = &set->cursors[index];

    for (; run->at < run->count || read_on(set, index); run->at++) {
        if (run->part[run->at] >= position)
            return run->part[run->at] == position;
    }
    return false;
}

bool positions_lack(struct positions *set, uint64_t position)
{
    const uint64_t *last = (const uint64_t *)(void *)set->last.data;
    const size_t count = set->last.size / sizeof(*last);

    if (position < set->asked)
        set->error = EINVAL;
    set->asked = position;
    for (size_t i = 0; i < set->run_count && !set->error; i++) {
        if (run_has(set, i, position))
            return false;
    }
    while (set->last_at < count && last[set->last_at] < position)
        set->last_at++;
    return !set->error && (set->last_at == count || last[set->last_at] != position);
}

void positions_fini(struct positions *set)
{
    if (set->file)
        (void)fclose(set->file);
    buffer_fini(&set->last);
    mem_free(set->cursors);
}

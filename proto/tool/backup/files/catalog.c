/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/files/catalog.h"

#include "proto/base/memory.h"
#include "proto/tool/backup/files/layer.h"

#include <inttypes.h>
#include <stdlib.h>

struct catalog {
    struct backup_dir *dir;
    struct manifest manifest;
    struct map found; /* for manifest_has_files */
};

static int compare_numbers(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int by_place(const struct backup_file *a, const struct backup_file *b)
{
    const int order =
        compare_numbers(generation_series(a->generation), generation_series(b->generation));

    return order ? order : compare_numbers(a->number, b->number);
}

/* The newest generation comes first. */
static int by_name(const void *left, const void *right)
{
    const struct backup_file *a = left, *b = right;
    const int order = by_place(a, b);

    return order ? order : compare_numbers(b->generation, a->generation);
}

static int by_date(const void *left, const void *right)
{
    const struct backup_file *a = left, *b = right;

    return a->ended_ms != b->ended_ms ? compare_numbers(a->ended_ms, b->ended_ms) : by_name(a, b);
}

/* The files from `first` to before `end` have the same number. This keeps one file for each backup:
 * the newest generation that has all its layers, or else the newest that can be read. The files
 * belong to several backups if the directory was set back to an earlier state, and used the number
 * again. */
static void choose_generations(struct catalog *catalog, size_t first, size_t end)
{
    struct backup_dir *dir = catalog->dir;
    const struct backup_file newest = dir->files[first];
    const size_t chosen = dir->count;

    for (size_t i = first; i < end; i++) {
        struct backup_file file = dir->files[i];
        size_t at = chosen;

        if (!dir_load_file(dir, file, &catalog->manifest))
            continue;
        file.ended_ms = catalog->manifest.info.ended_ms;
        while (at < dir->count && dir->files[at].ended_ms != file.ended_ms)
            at++;
        if (at < dir->count && dir->files[at].has_files)
            continue;
        file.has_files = manifest_has_files(dir, &catalog->manifest, &catalog->found);
        if (at == dir->count || file.has_files)
            dir->files[at] = file;
        dir->count += at == dir->count;
    }
    if (dir->count == chosen)
        dir->files[dir->count++] = newest;
}

/* A manifest that cannot be read has no date, so it is placed right after its predecessor in the
 * same series. */
static void sort_by_date(struct catalog *catalog)
{
    struct backup_dir *dir = catalog->dir;

    for (size_t i = 0; i < dir->count; i++) {
        struct backup_file *at = &dir->files[i];

        if (dir_load_file(dir, *at, &catalog->manifest))
            at->ended_ms = catalog->manifest.info.ended_ms;
        else if (at > dir->files &&
                 generation_series(at[-1].generation) == generation_series(at->generation))
            at->ended_ms = at[-1].ended_ms;
    }
    qsort(dir->files, dir->count, sizeof(*dir->files), by_date);
}

void catalog_arrange(struct backup_dir *dir, size_t found)
{
    CLEANUP(mem_freep) struct catalog *catalog = mem_alloc(sizeof(*catalog));
    bool mixed = false;

    catalog->dir = dir;
    if (found > 0)
        qsort(dir->files, found, sizeof(*dir->files), by_name);
    for (size_t first = 0, end = 0; first < found; first = end) {
        while (end < found && by_place(&dir->files[first], &dir->files[end]) == 0)
            end++;
        if (end - first > 1)
            choose_generations(catalog, first, end);
        else
            dir->files[dir->count++] = dir->files[first];
    }
    for (size_t i = 1; i < dir->count; i++) {
        const struct backup_file *at = &dir->files[i];

        mixed |= at[-1].number == at->number ||
                 generation_series(at[-1].generation) != generation_series(at->generation);
    }
    if (mixed)
        sort_by_date(catalog);
    map_fini(&catalog->found);
    dir_forget_error(dir);
}

bool backup_find(struct backup_dir *dir, uint64_t number, size_t *ret_index)
{
    size_t found = 0;

    for (size_t i = 0; i < dir->count; i++) {
        if (dir->files[i].number == number) {
            *ret_index = i;
            found++;
        }
    }
    if (found == 0)
        return dir_fail(dir, "there is no backup %" PRIu64 "; 'shoal backups' lists them", number);
    return found == 1 ||
           dir_fail(dir,
                    "%zu backups have the number %" PRIu64 ", because they come from different "
                    "directories; to restore one, give --at the time that 'shoal backups' shows",
                    found, number);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/verify.h"

#include "proto/base/map.h"
#include "proto/base/memory.h"
#include "proto/tool/backup/files/damage.h"
#include "proto/tool/backup/files/entry.h"
#include "proto/tool/backup/files/layer.h"
#include "proto/tool/backup/report.h"
#include "proto/tool/io/interrupt.h"

enum { UNREAD = INT32_MAX, GOOD = UNREAD - 1, PROBLEMS_MAX = 10000, PROGRESS_KEYS = 4096 };

struct check {
    struct backup_dir *dir;
    struct progress *progress;
    json_t *problems;
    unsigned first_part, end_part;
    struct manifest manifest;
    /* Maps each layer_key to UNREAD, to GOOD, or to the index of its problem plus 1. */
    struct map verdicts;
    uint64_t weight, keys; /* how much has been read so far */
    struct buffer entries;
};

static bool is_well_formed(const struct check *check, const struct layer_item *item)
{
    struct shoal_bytes rest = shoal_view(check->entries.data, check->entries.size);

    while (rest.size > 0) {
        CLEANUP(mem_freep) struct export_key *key = NULL;
        struct backup_entry entry;

        if (!backup_entry_next(&rest, &entry))
            return false;
        if (backup_entry_is_unwritten(&entry))
            continue;
        if (!(key = backup_entry_key(&entry)))
            return false;
        if (!entry.damaged && item->position != backup_position(&check->manifest.info, key->bucket,
                                                                key->key, key->version > 0))
            return false;
    }
    return true;
}

static bool read_layer(struct check *check, unsigned part, const struct layer *layer)
{
    CLEANUP(stack_close) struct stack stack = {0};

    if (!stack_open(&stack, check->dir, (struct layer_span){part, 1, layer}, true))
        return false;
    for (const struct layer_item *item; (item = stack_next(&stack));) {
        buffer_clear(&check->entries);
        for (struct bytes piece; (piece = stack_entries(&stack)).size > 0;)
            buffer_append(&check->entries, piece.data, piece.size);
        if (interrupted())
            return dir_fail(check->dir, "interrupted");
        if (stack.failed || !is_well_formed(check, item))
            return stack_fail(&stack);
        check->weight += item_weight(item);
        check->keys += item->keys;
        if (check->progress && (check->keys % PROGRESS_KEYS == 0 || item->size > STREAM_FRAME_SIZE))
            progress_show(check->progress, check->weight, check->keys, shoal_now_us());
    }
    return stack_check_end(&stack);
}

static bool read_and_note(struct check *check, unsigned part, const struct layer *layer)
{
    const bool good = read_layer(check, part, layer);

    if (good || check->dir->error_is_damage)
        damage_note(check->dir, layer, !good);
    return good;
}

bool verify_layer(struct backup_dir *dir, const struct backup_info *info, unsigned part,
                  const struct layer *layer)
{
    CLEANUP(mem_freep) struct check *check = mem_alloc(sizeof(*check));
    bool good;

    check->dir = dir;
    check->manifest.info = *info;
    good = read_and_note(check, part, layer);
    buffer_fini(&check->entries);
    return good;
}

bool verify_part_fits(struct backup_dir *dir, const struct manifest *manifest, unsigned part)
{
    CLEANUP(mem_freep) struct check *check = mem_alloc(sizeof(*check));
    bool fits = true;

    check->dir = dir;
    check->manifest.info = manifest->info;
    for (unsigned i = 0; fits && i < manifest->parts[part].layer_count; i++)
        fits = read_layer(check, part, &manifest->parts[part].layers[i]);
    buffer_fini(&check->entries);
    return fits;
}

/* Adds the directory's error to the problems, and returns 1 + its index, or 0 if there are too
 * many. */
static uint32_t add_problem(struct check *check)
{
    if (json_array_size(check->problems) == PROBLEMS_MAX)
        return dir_fail(check->dir, "more than %d files are damaged, missing or unreadable",
                        PROBLEMS_MAX);
    (void)json_array_append_new(
        check->problems,
        json_pack("{s:o, s:[], s:o*}", "message", backup_json_text(check->dir->error), "backups",
                  "unreadable", check->dir->error_is_unreadable ? json_true() : NULL));
    return (uint32_t)json_array_size(check->problems);
}

/* Adds a backup to the ranges of numbers that the problem affects. Neighbours in the directory
 * share a range, even if thinning has left a gap between their numbers. */
static void add_affected(struct check *check, uint32_t problem, size_t index)
{
    json_t *pairs = json_object_get(json_array_get(check->problems, problem - 1), "backups");
    json_t *last = json_array_get(pairs, json_array_size(pairs) - 1);
    const json_int_t number = (json_int_t)check->dir->files[index].number;

    if (last && index > 0 &&
        json_integer_value(json_array_get(last, 1)) >=
            (json_int_t)check->dir->files[index - 1].number)
        (void)json_array_set_new(last, 1, json_integer(number));
    else
        (void)json_array_append_new(pairs, json_pack("[I, I]", number, number));
}

static bool check_layer(struct check *check, size_t index, unsigned part, const struct layer *layer)
{
    uint32_t verdict = map_get_number(&check->verdicts, layer_key(layer));

    if (verdict == UNREAD || verdict == 0) {
        verdict = read_and_note(check, part, layer) ? GOOD : add_problem(check);
        if (verdict == 0 || interrupted())
            return false;
        map_set_number(&check->verdicts, layer_key(layer), verdict);
    }
    if (verdict != GOOD)
        add_affected(check, verdict, index);
    return true;
}

static bool check_backup(struct check *check, size_t index)
{
    if (!dir_load(check->dir, index, &check->manifest)) {
        uint32_t problem;

        if (check->first_part > 0)
            return true;
        problem = add_problem(check);
        if (problem)
            add_affected(check, problem, index);
        return problem > 0;
    }
    for (unsigned number = check->first_part; number < check->end_part; number++) {
        const struct part *part = &check->manifest.parts[number];

        for (unsigned i = 0; i < part->layer_count; i++)
            if (!check_layer(check, index, number, &part->layers[i]))
                return false;
    }
    return true;
}

/* Returns the weight of the layers that no earlier backup has. */
static uint64_t note_layers(struct check *check, const struct part *part)
{
    uint64_t weight = 0;

    for (const struct layer *at = part->layers; at < part->layers + part->layer_count; at++) {
        weight += map_get_number(&check->verdicts, layer_key(at)) ? 0 : at->weight;
        map_set_number(&check->verdicts, layer_key(at), UNREAD);
    }
    return weight;
}

/* Returns the weight of all layers to be checked, for the progress bar. */
static uint64_t total_weight(struct check *check)
{
    uint64_t weight = 0;

    for (size_t i = 0; i < check->dir->count; i++) {
        if (!dir_load(check->dir, i, &check->manifest))
            continue;
        for (unsigned part = check->first_part; part < check->end_part; part++)
            weight += note_layers(check, &check->manifest.parts[part]);
    }
    return weight;
}

bool verify_all(struct backup_dir *dir, unsigned part, struct progress *progress, json_t *problems)
{
    CLEANUP(mem_freep) struct check *check = mem_alloc(sizeof(*check));
    bool good = true;

    check->dir = dir;
    check->progress = progress;
    check->problems = problems;
    check->first_part = part < PARTS ? part : 0;
    check->end_part = part < PARTS ? part + 1 : PARTS;
    progress->total = total_weight(check);
    for (size_t i = 0; i < dir->count && good; i++)
        good = check_backup(check, i);
    if (good && progress->terminal)
        progress_end(progress, check->keys, shoal_now_us());
    map_fini(&check->verdicts);
    buffer_fini(&check->entries);
    return good;
}

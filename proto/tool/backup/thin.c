/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/thin.h"

#include "proto/base/map.h"
#include "proto/base/memory.h"
#include "proto/tool/backup/dates.h"
#include "proto/tool/backup/files/damage.h"
#include "proto/tool/backup/files/layer.h"
#include "proto/tool/backup/sizes.h"
#include "proto/tool/backup/verify.h"

#include <inttypes.h>

enum {
    FREED_SHARE = 10, /* a merge is worth its writes if it frees a tenth */
    NOT_WORTH = INT32_MAX,
};

struct thinning {
    struct backup_dir *dir;
    struct progress *progress;
    struct manifest manifest;
    struct map users;     /* maps each layer_key to the number of backups that use it */
    struct map merged;    /* Maps each span_key to its index in `merges` plus 1, or to NOT_WORTH. */
    struct buffer merges; /* the merged layers, as an array of struct layer */
};

/* --- choosing --- */

struct choice {
    struct backup_dir *dir;
    struct manifest manifest, heir;
    struct map intact; /* the layer_key of each layer that was read and found intact */
    struct map found;  /* for manifest_has_files */
    const struct keep_rules *rules;
    struct size_verdict *sizes;
};

struct line {
    struct keep_state state;
    size_t newest, next_kept; /* indexes of backups */
};

/* One cluster's backups of one set of buckets. Those that have shrunk or have a wrong date are
 * thinned among themselves, so that they neither displace good ones nor fill the disk. */
struct scope_lines {
    struct line good, suspect;
};

static bool has_layer(const struct part *part, const struct layer *layer)
{
    for (unsigned i = 0; i < part->layer_count; i++)
        if (layer_key(&part->layers[i]) == layer_key(layer))
            return true;
    return false;
}

/* Whether the backup at `index` can replace choice->manifest. It reads the layers that only the
 * replacement has. If these are intact, any damage in the replacement is also in the backup to be
 * removed, so the last intact backup is never removed. */
static bool can_replace(struct choice *choice, size_t index)
{
    if (!dir_load(choice->dir, index, &choice->heir))
        return false;
    for (unsigned number = 0; number < PARTS; number++) {
        const struct part *part = &choice->heir.parts[number];

        for (const struct layer *at = part->layers; at < part->layers + part->layer_count; at++) {
            if (has_layer(&choice->manifest.parts[number], at) ||
                map_get_number(&choice->intact, layer_key(at)))
                continue;
            if (!verify_layer(choice->dir, &choice->heir.info, number, at))
                return false;
            map_set_number(&choice->intact, layer_key(at), 1);
        }
    }
    return true;
}

/* Whether a backup that stays can replace choice->manifest. It first tries the next newer one that
 * stays, for which the fewest layers must be read, and then the newest. */
static bool has_heir(struct choice *choice, struct line *line)
{
    if (can_replace(choice, line->next_kept))
        return true;
    if (line->next_kept == line->newest)
        return false;
    line->next_kept = line->newest;
    return can_replace(choice, line->newest);
}

static bool may_remove(struct choice *choice, struct line *line, uint64_t date_ms)
{
    const uint64_t number = choice->rules->bare_m;

    if (!keep_mistakes_months(choice->rules, &line->state, date_ms))
        return has_heir(choice, line);
    return dir_fail(choice->dir,
                    "%" PRIu64 "m means minutes, and would remove backups that are weeks old; "
                    "write %" PRIu64 "min for minutes, or monthly=%" PRIu64 " for months",
                    number, number, number);
}

/* Decides about choice->manifest, whose corrected date is `date_ms`. */
static bool decide(struct choice *choice, struct scope_lines *lines, size_t index, uint64_t date_ms,
                   bool *ret_kept)
{
    const struct backup_info *info = &choice->manifest.info;
    const bool counts = date_ms == info->ended_ms && !choice->sizes[index].shrunk;
    struct line *line = counts ? &lines->good : &lines->suspect;
    const bool had_whole = line->state.has_whole;
    struct keep_state trial = lines->good.state;

    if (line->state.seen == 0)
        line->newest = line->next_kept = index;
    *ret_kept = keep_decide(choice->rules, &line->state, info->ended_ms, info->damaged == 0);
    /* A suspect backup stays only as long as a good one in its place would. */
    if (!counts && trial.seen > 0) {
        *ret_kept &= keep_decide(choice->rules, &trial, date_ms, false);
        return *ret_kept || may_remove(choice, &lines->good, date_ms);
    }
    if (!*ret_kept)
        return may_remove(choice, line, info->ended_ms);
    line->next_kept = index;
    return had_whole || manifest_has_files(choice->dir, &choice->manifest, &choice->found);
}

/* Each set of buckets is thinned by itself, so backups of one bucket never displace those of all.
 * Likewise a new cluster, perhaps only half restored, never displaces the backups of a lost one. */
static bool choose(struct choice *choice, uint64_t now_ms, bool *ret_kept)
{
    struct backup_dir *dir = choice->dir;
    CLEANUP(map_fini) struct map scopes = {0};
    CLEANUP(mem_freep) struct scope_lines *all = mem_alloc(dir->count * sizeof(*all));
    CLEANUP(mem_freep) uint64_t *dates_ms = dates_of_backups(dir, now_ms);

    for (size_t i = dir->count; i-- > 0;) {
        uint64_t scope;

        ret_kept[i] = true;
        if (!dir_load(dir, i, &choice->manifest)) {
            /* A damaged manifest does not stop the thinning if there is a newer backup. */
            if (dir->error_is_content && scopes.count > 0)
                continue;
            return false;
        }
        scope =
            scope_key(&choice->manifest.info.scope) + backup_cluster_key(&choice->manifest.info);
        if (!map_get_number(&scopes, scope))
            map_set_number(&scopes, scope, (uint32_t)scopes.count + 1);
        if (!decide(choice, &all[map_get_number(&scopes, scope) - 1], i, dates_ms[i], &ret_kept[i]))
            return false;
    }
    return true;
}

bool thin_choose(struct backup_dir *dir, const struct keep_rules *rules, uint64_t now_ms,
                 bool *ret_kept)
{
    CLEANUP(mem_freep) struct choice *choice = mem_alloc(sizeof(*choice));
    bool good;

    assert(dir->count > 0);
    choice->dir = dir;
    choice->rules = rules;
    choice->sizes = sizes_of_backups(dir);
    good = choose(choice, now_ms, ret_kept);
    mem_free(choice->sizes);
    map_fini(&choice->intact);
    map_fini(&choice->found);
    return good;
}

/* --- removing --- */

static bool is_used(const void *users, uint64_t key)
{
    return map_get_number(users, key) > 0;
}

/* A damaged manifest restores nothing, so it needs no layers. It stays for --verify to report. */
static bool load_or_skip(struct thinning *thinning, size_t index)
{
    if (dir_load(thinning->dir, index, &thinning->manifest))
        return true;
    memset(&thinning->manifest, 0, sizeof(thinning->manifest));
    return thinning->dir->error_is_content;
}

static bool remove_unused(struct thinning *thinning, const bool *kept)
{
    struct backup_dir *dir = thinning->dir;
    struct map *users = &thinning->users;
    const struct part *parts = thinning->manifest.parts;

    map_fini(users);
    if (!dir_remove_manifests(dir, kept))
        return false;
    for (size_t i = 0; i < dir->count; i++) {
        if (!load_or_skip(thinning, i))
            return false;
        for (const struct part *part = parts; part < parts + PARTS; part++)
            for (const struct layer *at = part->layers; at < part->layers + part->layer_count; at++)
                map_set_number(users, layer_key(at), map_get_number(users, layer_key(at)) + 1);
    }
    return dir_remove_layers(dir, is_used, users);
}

/* --- merging --- */

/* Returns the run of layers from `first` on that are all used by the same backups. */
static struct layer_span span_at(const struct thinning *thinning, unsigned number, unsigned first)
{
    const struct part *part = &thinning->manifest.parts[number];
    const uint32_t users = map_get_number(&thinning->users, layer_key(&part->layers[first]));
    struct layer_span span = {number, 1, &part->layers[first]};

    while (first + span.count < part->layer_count &&
           map_get_number(&thinning->users, layer_key(&span.layers[span.count])) == users)
        span.count++;
    return span;
}

static uint64_t span_key(struct layer_span span, bool bottom)
{
    return digest64(bytes_of(span.layers, span.count * sizeof(*span.layers))) + bottom;
}

/* Damaged layers are left as they are, until their backups are removed. */
static bool merge_span(struct thinning *thinning, struct layer_span span, bool bottom)
{
    const uint64_t key = span_key(span, bottom), before = layers_weight(span);
    struct layer layer;
    uint64_t after;

    if (span.count == 1 || map_get_number(&thinning->merged, key))
        return true;
    map_set_number(&thinning->merged, key, NOT_WORTH);
    for (unsigned i = 0; i < span.count; i++)
        if (!damage_check(thinning->dir, &span.layers[i]))
            return true;
    if (!layers_weigh(thinning->dir, span, bottom, &after))
        return thinning->dir->error_is_damage;
    if (after > before - before / FREED_SHARE)
        return true;
    if (!layers_merge(thinning->dir, span, bottom, &layer))
        return thinning->dir->error_is_damage;
    buffer_append(&thinning->merges, &layer, sizeof(layer));
    map_set_number(&thinning->merged, key, (uint32_t)(thinning->merges.size / sizeof(layer)));
    return true;
}

static bool merge_part(struct thinning *thinning, unsigned number)
{
    for (unsigned first = 0; first < thinning->manifest.parts[number].layer_count;) {
        const struct layer_span span = span_at(thinning, number, first);

        if (!merge_span(thinning, span, first == 0))
            return false;
        first += span.count;
    }
    return true;
}

static bool merge_all(struct thinning *thinning)
{
    struct backup_dir *dir = thinning->dir;

    for (size_t i = 0; i < dir->count; i++) {
        if (!load_or_skip(thinning, i))
            return false;
        for (unsigned number = 0; number < PARTS; number++) {
            if (!merge_part(thinning, number))
                return false;
            progress_show(thinning->progress, i * PARTS + number, i, shoal_now_us());
        }
    }
    return true;
}

/* Replaces the part's spans with their merged layers. Returns false if no span of the part was
 * merged. */
static bool use_merges(struct thinning *thinning, unsigned number)
{
    const struct layer *merges = (const struct layer *)(void *)thinning->merges.data;
    struct part *part = &thinning->manifest.parts[number];
    struct part result = *part;
    bool used = false;

    for (unsigned first = 0; first < part->layer_count;) {
        const struct layer_span span = span_at(thinning, number, first);
        const uint32_t merge = map_get_number(&thinning->merged, span_key(span, first == 0));

        if (merge != 0 && merge != NOT_WORTH) {
            part_replace(&result, result.layer_count - (part->layer_count - first), span.count,
                         &merges[merge - 1]);
            used = true;
        }
        first += span.count;
    }
    *part = result;
    return used;
}

static bool replace_manifests(struct thinning *thinning)
{
    for (size_t i = 0; i < thinning->dir->count; i++) {
        bool used = false;

        if (!load_or_skip(thinning, i))
            return false;
        for (unsigned number = 0; number < PARTS; number++)
            used |= use_merges(thinning, number);
        if (used && !dir_replace(thinning->dir, i, &thinning->manifest))
            return false;
    }
    return true;
}

/* If the disk is full, the merges so far free space for the next round. */
static bool merge_in_rounds(struct thinning *thinning)
{
    for (;;) {
        const bool complete = merge_all(thinning);
        bool replaced;

        if (thinning->merges.size == 0)
            return complete;
        replaced = replace_manifests(thinning);
        map_fini(&thinning->merged);
        buffer_clear(&thinning->merges);
        if (!replaced) {
            char error[BACKUP_ERROR_SIZE];

            memcpy(error, thinning->dir->error, sizeof(error));
            return remove_unused(thinning, NULL) && dir_fail(thinning->dir, "%s", error);
        }
        if (!remove_unused(thinning, NULL))
            return false;
        if (complete)
            return true;
    }
}

bool thin_out(struct backup_dir *dir, const bool *kept, struct progress *progress)
{
    CLEANUP(mem_freep) struct thinning *thinning = mem_alloc(sizeof(*thinning));
    bool good;

    thinning->dir = dir;
    thinning->progress = progress;
    dir_remove_progress(dir);
    good = remove_unused(thinning, kept);
    progress->total = dir->count * PARTS;
    good = good && merge_in_rounds(thinning);
    map_fini(&thinning->users);
    map_fini(&thinning->merged);
    buffer_fini(&thinning->merges);
    return good;
}

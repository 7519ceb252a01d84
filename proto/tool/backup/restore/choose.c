/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/restore/choose.h"

#include "proto/base/memory.h"
#include "proto/tool/backup/dates.h"
#include "proto/tool/backup/files/layer.h"
#include "proto/tool/backup/report.h"
#include "proto/tool/backup/sizes.h"
#include "proto/tool/io/moment.h"
#include "proto/tool/io/utc.h"
#include "proto/tool/io/wait.h"

#include <inttypes.h>
#include <stdlib.h>

enum {
    NUMBER_DIGITS_MAX = 9,
    FAR_MS = 25 * 3600 * 1000, /* longer than the gap between two daily backups */
};

struct search {
    struct backup_dir *dir;
    struct shoal_bytes bucket;
    uint64_t at_ms, now_ms;
    uint64_t *dates_ms; /* the backups' dates, as corrected by dates.h */
    bool takes_some;    /* No backup covers all buckets, so one of some buckets will do. */
    struct map found;   /* for manifest_has_files */
    struct manifest manifest;
    size_t index; /* The index of the chosen backup, or `dir->count` if there is none. */
    uint64_t passed_over;
    char why[BACKUP_ERROR_SIZE]; /* why the backup `passed_over` cannot be used */
};

static bool is_of_everything(const struct backup_info *info)
{
    return info->scope.bucket_count + info->scope.prefix_count == 0;
}

static bool fits(const struct search *search, const struct backup_info *info)
{
    if (search->bucket.size > 0)
        return backup_covers(info, search->bucket);
    return search->takes_some || is_of_everything(info);
}

static void pass_over(struct search *search, size_t index)
{
    if (search->passed_over)
        return;
    search->passed_over = search->dir->files[index].number;
    memcpy(search->why, search->dir->error, sizeof(search->why));
}

/* Finds the newest backup that fits and has all its files, or else the newest that fits. In a copy,
 * the newest backups may still lack files. Returns false if a manifest cannot be read for another
 * reason than damage. */
static bool find(struct search *search)
{
    struct backup_dir *dir = search->dir;

    search->index = dir->count;
    search->passed_over = 0;
    for (size_t i = dir->count; i-- > 0;) {
        if (!dir_load(dir, i, &search->manifest)) {
            if (!dir->error_is_damage)
                return false;
            pass_over(search, i);
        } else if (search->dates_ms[i] > search->at_ms) {
            /* The skipped backup is newer than this one, so it is too late for --at as well. */
            if (search->index == dir->count)
                search->passed_over = 0;
        } else if (!fits(search, &search->manifest.info)) {
            continue;
        } else if (manifest_has_files(dir, &search->manifest, &search->found) ||
                   !dir->error_is_damage) {
            search->index = i;
            return true;
        } else {
            search->index = search->index == dir->count ? i : search->index;
            pass_over(search, i);
        }
    }
    if (search->index < dir->count && search->passed_over == dir->files[search->index].number)
        search->passed_over = 0;
    return true;
}

static bool fail_for_none(const struct search *search)
{
    const bool has_time = search->at_ms != UINT64_MAX;
    char time[UTC_TEXT_SIZE];

    if (search->passed_over)
        return dir_fail(search->dir, "%.900s, and there is no earlier backup", search->why);
    return dir_fail(search->dir, "%.800s has no backup%s%s%s", search->dir->path,
                    search->bucket.size > 0 ? " of this bucket" : "",
                    has_time ? " that had ended by " : "",
                    has_time ? utc_text(search->at_ms, time) : "");
}

/* If no backup covers all buckets, the newest one is the right choice only if all backups cover the
 * same buckets. */
static bool check_buckets(struct search *search, const struct backup_info *info)
{
    for (size_t i = 0; search->takes_some && i < search->index; i++) {
        if (dir_load(search->dir, i, &search->manifest) &&
            !scope_equal(&search->manifest.info.scope, &info->scope)) {
            return dir_fail(search->dir,
                            "there is no backup of everything, and backups %" PRIu64 " and %" PRIu64
                            " have different buckets; choose with --bucket, or --at NUMBER",
                            search->manifest.info.number, info->number);
        }
    }
    return true;
}

/* Refuses a backup that is much older than the wanted time. Thinning leaves wider gaps among older
 * backups, so the allowed gap grows with the age that --at asks for. Without --at, the wanted time
 * is that of the newest backup, whichever buckets it covers. */
static bool check_age(const struct search *search, const struct backup_info *info)
{
    const uint64_t date_ms = search->dates_ms[search->index];
    uint64_t wanted_ms = MIN(search->at_ms, search->now_ms), allowed_ms = FAR_MS;
    char time[UTC_TEXT_SIZE], gap[SIZE_TEXT_SIZE];

    if (search->at_ms == UINT64_MAX) {
        wanted_ms = 0;
        for (size_t i = search->index; i < search->dir->count; i++)
            wanted_ms = search->dates_ms[i] == DATE_UNKNOWN ? wanted_ms : search->dates_ms[i];
    } else {
        allowed_ms = MAX(allowed_ms, search->now_ms - wanted_ms);
    }
    if (wanted_ms <= date_ms || wanted_ms - date_ms <= allowed_ms)
        return true;
    return dir_fail(
        search->dir,
        "the last backup that fits is number %" PRIu64 " of %s, which is %s older than "
        "%s; to take it anyway, use --at %" PRIu64,
        info->number, utc_text(info->ended_ms, time), age_text(wanted_ms - date_ms, gap),
        search->at_ms == UINT64_MAX ? "the newest backup" : "--at asks for", info->number);
}

static bool has_own_number(struct backup_dir *dir, const struct backup_info *info)
{
    size_t index;

    return backup_find(dir, info->number, &index);
}

/* Returns the value of --at that chooses this backup. That is its number, or its time if the number
 * occurs twice, as it can in a copy of several directories. */
static const char *name_of(struct backup_dir *dir, const struct backup_info *info,
                           char text[static UTC_TEXT_SIZE])
{
    if (!has_own_number(dir, info))
        return utc_text(info->ended_ms, text);
    (void)snprintf(text, UTC_TEXT_SIZE, "%" PRIu64, info->number);
    return text;
}

/* Whether --at has the time that name_of gives for this backup. */
static bool is_named(const struct search *search, const struct backup_info *info)
{
    return search->at_ms / 1000 == info->ended_ms / 1000 && !has_own_number(search->dir, info);
}

/* Refuses a backup that has far fewer keys than an earlier one, unless --at names it. Release 0.4
 * did not mark such backups as shrunk, so its backups are always compared. */
static bool check_size(struct search *search, const struct backup_info *info)
{
    struct backup_dir *dir = search->dir;
    CLEANUP(mem_freep) struct size_verdict *sizes = sizes_of_backups(dir);
    const struct size_verdict verdict = sizes[search->index];
    CLEANUP(mem_freep) struct backup_info *earlier = mem_alloc(sizeof(*earlier));
    char earlier_name[UTC_TEXT_SIZE], name[UTC_TEXT_SIZE];

    if (is_named(search, info) || (!verdict.shrunk && !generation_is_of_0_4(info->generation)))
        return true;
    if (!verdict.baseline || !backup_info(dir, verdict.baseline - 1, earlier) ||
        !dir_load(dir, search->index, &search->manifest) ||
        !manifest_has_shrunk(dir, &search->manifest, earlier->keys))
        return true;
    (void)name_of(dir, earlier, earlier_name);
    (void)name_of(dir, info, name);
    return dir_fail(dir,
                    "backup %" PRIu64 " has only %" PRIu64 " keys, and backup %" PRIu64
                    "%s had %" PRIu64 "; choose an earlier backup with --at %s, or take this one "
                    "with --at %s",
                    info->number, info->keys, earlier->number,
                    backup_cluster_key(earlier) == backup_cluster_key(info) ? ""
                                                                            : " of another cluster",
                    earlier->keys, earlier_name, name);
}

/* Finds the last earlier backup that fits and has no mark, and leaves it in `search->manifest`. It
 * is whole unless a tool before 0.15 has taken it, which its files do not tell. */
static bool find_whole(struct search *search)
{
    for (size_t i = search->index; i-- > 0;) {
        if (dir_load(search->dir, i, &search->manifest) && fits(search, &search->manifest.info) &&
            search->manifest.info.damaged == 0)
            return true;
    }
    return false;
}

/* Refuses a backup that may have a part of a transaction, unless --at names it. */
static bool check_whole(struct search *search, const struct backup_info *info)
{
    struct backup_dir *dir = search->dir;
    char whole_name[UTC_TEXT_SIZE], name[UTC_TEXT_SIZE], whole[2 * UTC_TEXT_SIZE + 64];

    if (is_named(search, info) || !dir_load(dir, search->index, &search->manifest) ||
        !(manifest_marks(dir, &search->manifest) & BACKUP_MAY_BE_TORN))
        return true;
    (void)snprintf(whole, sizeof(whole), "there is no earlier one without a mark");
    if (find_whole(search)) {
        (void)snprintf(whole, sizeof(whole), "choose the last one without a mark with --at %s",
                       name_of(dir, &search->manifest.info, whole_name));
    }
    (void)name_of(dir, info, name);
    return dir_fail(dir,
                    "backup %" PRIu64 " may have a part of a transaction; %s. To take this one "
                    "anyway, use --at %s",
                    info->number, whole, name);
}

/* Some buckets would come from a newer backup that does not fit, or from an earlier one because the
 * chosen one lacks them. */
static bool varies_with_bucket(struct search *search, const struct backup_info *info)
{
    if (search->bucket.size == 0 || is_named(search, info))
        return false;
    for (size_t i = is_of_everything(info) ? search->index : 0; i < search->dir->count; i++) {
        if (search->dates_ms[i] <= search->at_ms && dir_load(search->dir, i, &search->manifest) &&
            !scope_equal(&search->manifest.info.scope, &info->scope))
            return true;
    }
    return false;
}

static bool choose_by_time(struct search *search, struct chosen *ret_chosen)
{
    struct backup_dir *dir = search->dir;
    struct backup_info *info = &ret_chosen->info;

    if (!find(search))
        return false;
    search->takes_some = search->index == dir->count && search->bucket.size == 0;
    if (search->takes_some && !find(search))
        return false;
    if (search->index == dir->count)
        return fail_for_none(search);
    ret_chosen->passed_over = search->passed_over;
    if (search->passed_over) {
        tool_complain("warning: backup %" PRIu64 " is passed over, because %s", search->passed_over,
                      search->why);
    }
    if (!backup_info(dir, search->index, info))
        return false;
    ret_chosen->varies = ret_chosen->must_be_whole && varies_with_bucket(search, info);
    return check_buckets(search, info) && check_age(search, info) && check_size(search, info) &&
           (!ret_chosen->must_be_whole || check_whole(search, info));
}

bool backup_choose(struct backup_dir *dir, const char *at, struct shoal_bytes bucket,
                   struct chosen *ret_chosen)
{
    const size_t digits = at ? strspn(at, "0123456789") : 0;
    CLEANUP(mem_freep) struct search *search = mem_alloc(sizeof(*search));
    bool good;

    search->dir = dir;
    search->bucket = bucket;
    search->at_ms = UINT64_MAX;
    search->now_ms = unix_now_ms();
    ret_chosen->passed_over = 0;
    ret_chosen->varies = false;
    ret_chosen->beside_other_keys = dir->of_other_keys > 0;
    if (digits > 0 && digits <= NUMBER_DIGITS_MAX && at[digits] == '\0') {
        good = backup_find(dir, strtoull(at, NULL, 10), &search->index) &&
               backup_info(dir, search->index, &ret_chosen->info);
    } else if (at && !moment_parse(at, search->now_ms, &search->at_ms)) {
        good = dir_fail(dir,
                        "--at takes a time such as 2026-03-01T12:00Z, an age such as 2h, or the "
                        "number of a backup, not '%.100s'",
                        at);
    } else {
        search->dates_ms = dates_of_backups(dir, search->now_ms);
        good = choose_by_time(search, ret_chosen);
    }
    if (!good)
        tool_complain("%s", dir->error);
    mem_free(search->dates_ms);
    map_fini(&search->found);
    return good;
}

void backup_describe(const char *doing, const struct backup_info *info)
{
    const uint64_t now_ms = unix_now_ms();
    char time[UTC_TEXT_SIZE], age[SIZE_TEXT_SIZE];

    (void)fprintf(stderr,
                  "shoal: %s backup %" PRIu64 " of %s (%s %s), from the cluster %s: %" PRIu64
                  " key%s in ",
                  doing, info->number, utc_text(info->ended_ms, time),
                  age_text(MAX(now_ms, info->ended_ms) - MIN(now_ms, info->ended_ms), age),
                  info->ended_ms > now_ms + 1000 ? "in the future" : "old", info->cluster_id,
                  info->keys, info->keys == 1 ? "" : "s");
    backup_print_scope(&info->scope);
    (void)fputc('\n', stderr);
}

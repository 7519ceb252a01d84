/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/upkeep.h"

#include "proto/base/memory.h"
#include "proto/tool/backup/thin.h"
#include "proto/tool/backup/verify.h"
#include "proto/tool/io/terminal.h"
#include "proto/tool/io/wait.h"

bool upkeep_parse_keep(const char *text, struct keep_rules *ret_rules)
{
    if (keep_parse(text, ret_rules))
        return true;
    tool_complain("--keep takes a count (12), an age (90min, 36h, 7d, 4w), or hourly=, daily=, "
                  "weekly= or monthly= with a count; put commas between several");
    return false;
}

/* A wrong or missing encryption key shows in any manifest, so this tries only the newest. */
bool upkeep_check_directory(struct backup_dir *dir)
{
    CLEANUP(mem_freep) struct manifest *manifest = mem_alloc(sizeof(*manifest));

    if (dir->count == 0)
        return dir_fail(dir, "%.800s has no finished backup, so nothing can be restored from it",
                        dir->path);
    return dir_load(dir, dir->count - 1, manifest) || dir->error_is_damage;
}

static struct progress progress_for(const char *what, bool quiet)
{
    struct progress progress;

    progress_begin(&progress, what, 0, shoal_now_us());
    progress.quiet = quiet;
    return progress;
}

static void print_problem(const json_t *problem)
{
    const json_t *pairs = json_object_get(problem, "backups");

    (void)fprintf(stderr, "shoal: %s; affected backups:", json_get_string(problem, "message"));
    JSON_EACH (pair, pairs) {
        const json_int_t first = json_integer_value(json_array_get(pair, 0));
        const json_int_t last = json_integer_value(json_array_get(pair, 1));

        (void)fprintf(stderr, "%s %lld", pair_at > 0 ? "," : "", first);
        if (last > first)
            (void)fprintf(stderr, " to %lld", last);
    }
    (void)fputc('\n', stderr);
}

bool upkeep_verify(struct backup_dir *dir, unsigned part, bool quiet, json_t *problems)
{
    struct progress progress = progress_for("checking", quiet);
    size_t unreadable = 0;

    if (!verify_all(dir, part, &progress, problems))
        return false;
    JSON_EACH (problem, problems) {
        print_problem(problem);
        unreadable += json_get_bool(problem, "unreadable");
    }
    if (unreadable > 0)
        tool_complain("a file that cannot be read may be intact: check its owner, mode and disk");
    if (unreadable < json_array_size(problems))
        tool_complain("fetch the damaged or missing files from a copy; or take a new backup, which "
                      "does not need them, and remove the affected ones with --delete");
    return true;
}

/* Adds to the directory's error what the thinning has done, and what to do next. */
static bool fail_thinning(struct backup_dir *dir, size_t removed)
{
    const char *advice = dir->error_is_damage ? "; run 'shoal backups --verify'" : "";
    char error[BACKUP_ERROR_SIZE];

    memcpy(error, dir->error, sizeof(error));
    if (removed == 0)
        return dir_fail(dir, "%.900s, so nothing was removed%s", error, advice);
    return dir_fail(dir, "%.900s; the thinning stopped while or after it removed %zu backup%s%s",
                    error, removed, removed == 1 ? "" : "s", advice);
}

bool upkeep_choose(struct backup_dir *dir, const struct keep_rules *rules, bool *kept)
{
    return thin_choose(dir, rules, host_now_ms(), kept) || fail_thinning(dir, 0);
}

bool upkeep_remove(struct backup_dir *dir, bool quiet, const bool *kept)
{
    struct progress progress = progress_for("thinning", quiet);
    const size_t count = dir->count;
    const bool good = thin_out(dir, kept, &progress);

    if (progress.shown_us > 0)
        terminal_erase_line();
    return good || fail_thinning(dir, count - dir->count);
}

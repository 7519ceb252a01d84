/* SPDX-License-Identifier: Apache-2.0
 *
 * shoal backups: checks, thins out and lists a directory, in that order. It needs no cluster. */
#include "deploy/tool/backup/report.h"
#include "deploy/tool/backup/thin.h"
#include "deploy/tool/backup/verify.h"
#include "deploy/tool/io/terminal.h"
#include "deploy/tool/io/utc.h"
#include "proto/base/memory.h"

#include <inttypes.h>

struct survey {
    const struct arguments *arguments;
    struct backup_dir *dir;
    struct manifest manifest;
    json_t *problems; /* of --verify */
    bool *kept;       /* with --plan: by the index of the backup */
    uint64_t removed;
};

static struct progress progress_for(const struct survey *survey, const char *what)
{
    struct progress progress;

    progress_begin(&progress, what, 0, shoal_now_us());
    progress.quiet = survey->arguments->json;
    return progress;
}

static bool verify(struct survey *survey)
{
    struct progress progress = progress_for(survey, "checking");

    if (!verify_all(survey->dir, &progress, survey->problems))
        return false;
    JSON_EACH (problem, survey->problems) {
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
    if (json_array_size(survey->problems) > 0)
        tool_complain("move the damaged files out of the directory, and take a new backup");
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

static bool thin(struct survey *survey, const struct keep_rules *rules)
{
    struct progress progress = progress_for(survey, "thinning");
    CLEANUP(mem_freep) bool *kept = mem_alloc(survey->dir->count);
    const size_t count = survey->dir->count;
    bool good;

    if (!thin_choose(survey->dir, rules, kept))
        return fail_thinning(survey->dir, 0);
    for (size_t i = 0; i < survey->dir->count; i++)
        survey->removed += !kept[i];
    if (survey->arguments->plan) {
        survey->kept = TAKE(kept);
        return true;
    }
    good = thin_out(survey->dir, kept, &progress);
    if (progress.shown_us > 0)
        terminal_erase_line();
    return good || fail_thinning(survey->dir, count - survey->dir->count);
}

static void print_names(const struct backup_name *names, unsigned count, const char *suffix)
{
    for (unsigned i = 0; i < count; i++) {
        (void)fputc(' ', stdout);
        tool_print_escaped(shoal_view(names[i].data, names[i].size), " *\\");
        (void)fputs(suffix, stdout);
    }
}

static void print_row(const struct manifest *manifest, bool removed)
{
    const struct backup_info *info = &manifest->info;
    char time[UTC_TEXT_SIZE], size[SIZE_TEXT_SIZE];

    printf("%6" PRIu64 "  %s  %11" PRIu64 "  %10s ", info->number, utc_text(info->ended_ms, time),
           info->keys, size_text(manifest_bytes(manifest), size));
    print_names(info->scope.buckets, info->scope.bucket_count, "");
    print_names(info->scope.prefixes, info->scope.prefix_count, "*");
    if (info->scope.bucket_count + info->scope.prefix_count == 0)
        printf(" *");
    if (info->damaged > 0)
        printf("  (lacks %" PRIu64 " damaged key%s)", info->damaged, info->damaged == 1 ? "" : "s");
    printf("%s\n", removed ? "  (would be removed)" : "");
}

/* The rows are printed one by one, so that their number costs no memory. False: one is missing. */
static bool list(struct survey *survey)
{
    const bool json = survey->arguments->json;
    size_t printed = 0;

    if (json)
        printf("{\"backups\":[");
    else
        printf("%6s  %-20s  %11s  %10s  %s\n", "backup", "ended", "keys", "size", "buckets");
    for (size_t i = 0; i < survey->dir->count; i++) {
        const bool removed = survey->kept && !survey->kept[i];
        json_auto_t *row = NULL;

        if (!dir_load(survey->dir, i, &survey->manifest)) {
            if (!survey->arguments->verify)
                tool_complain("%s", survey->dir->error);
            continue;
        }
        if (json) {
            row = backup_json(&survey->manifest);
            if (survey->kept)
                (void)json_object_set_new(row, "kept", json_boolean(!removed));
            printf("%s", printed > 0 ? "," : "");
            (void)json_dumpf(row, stdout, JSON_COMPACT);
        } else {
            print_row(&survey->manifest, removed);
        }
        printed++;
    }
    return printed == survey->dir->count;
}

static void print_end(const struct survey *survey, bool thinned)
{
    const struct backup_dir *dir = survey->dir;
    const uint64_t freed = dir->bytes_removed - MIN(dir->bytes_removed, dir->bytes_added);
    char size[SIZE_TEXT_SIZE];

    if (survey->arguments->json) {
        printf("]");
        if (survey->arguments->verify) {
            printf(",\"problems\":");
            (void)json_dumpf(survey->problems, stdout, JSON_COMPACT);
        }
        if (thinned)
            printf(",\"removed\":%" PRIu64 ",\"bytes_freed\":%" PRIu64, survey->removed, freed);
        printf("}\n");
        return;
    }
    if (survey->arguments->verify && json_array_size(survey->problems) == 0)
        printf("all files are intact\n");
    if (thinned)
        printf("%" PRIu64 " removed, %s freed\n", survey->removed, size_text(freed, size));
}

/* A wrong or missing key shows in any manifest, and need not be said for each. */
static bool check_key(struct survey *survey)
{
    const size_t count = survey->dir->count;

    return count == 0 || dir_load(survey->dir, count - 1, &survey->manifest) ||
           survey->dir->error_is_damage;
}

static enum exit_code run(const struct tool *tool, struct survey *survey,
                          const struct keep_rules *rules)
{
    bool intact, complete;

    if (!check_key(survey) || (tool->arguments.verify && !verify(survey)))
        return backup_complain(tool, survey->dir->error);
    intact = json_array_size(survey->problems) == 0;
    if (rules && !intact)
        tool_complain("nothing was removed, because of that damage");
    else if (rules && !thin(survey, rules))
        return backup_complain(tool, survey->dir->error);
    complete = list(survey);
    print_end(survey, rules && intact && !tool->arguments.plan);
    return intact && complete ? TOOL_OK : TOOL_ERROR;
}

enum exit_code tool_backups(struct tool *tool)
{
    const struct arguments *arguments = &tool->arguments;
    CLEANUP(mem_freep) struct survey *survey = mem_alloc(sizeof(*survey));
    char error[BACKUP_ERROR_SIZE];
    struct keep_rules rules;
    enum exit_code code;

    if (arguments->keep && !keep_parse(arguments->keep, &rules)) {
        return tool_complain(
            "--keep takes a count (12), an age (90m, 36h, 7d, 4w), or hourly=, "
            "daily=, weekly= or monthly= with a count; put commas between several");
    }
    if (arguments->plan && !arguments->keep)
        return tool_complain("--plan is for --keep");
    survey->arguments = arguments;
    survey->dir =
        backup_dir_open(arguments->positional[0], arguments->encryption_key_file,
                        arguments->keep && !arguments->plan ? BACKUP_THIN : BACKUP_READ, error);
    if (!survey->dir)
        return backup_complain(tool, error);
    survey->problems = json_array();
    code = run(tool, survey, arguments->keep ? &rules : NULL);
    json_decref(survey->problems);
    mem_free(survey->kept);
    backup_dir_close(survey->dir);
    return code;
}

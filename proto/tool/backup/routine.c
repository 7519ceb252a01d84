/* SPDX-License-Identifier: Apache-2.0
 *
 * shoal backup: all that a schedule must do in one run. It takes a backup, and then thins out,
 * copies and checks the directory if flags ask for that. A step that fails does not keep the later
 * ones from running. The nodes hear of success only if all steps have succeeded. */
#include "proto/base/memory.h"
#include "proto/tool/backup/announce.h"
#include "proto/tool/backup/copy.h"
#include "proto/tool/backup/run.h"
#include "proto/tool/backup/upkeep.h"
#include "proto/tool/io/directory.h"
#include "proto/tool/io/interrupt.h"
#include "proto/tool/io/moment.h"
#include "proto/tool/io/wait.h"

#include <inttypes.h>
#include <stdlib.h>

/* This file holds a struct check_record as text, for example "1900000000000 failed next 5
 * found". */
#define VERIFIED "verified"

enum { VERIFY_AGAIN_MS = 3600 * 1000, RECORD_SIZE = 64 };

struct check_record {
    uint64_t checked_ms; /* when the last check ended or paused, or 0 if there was none */
    unsigned next_part;  /* the part at which a paused check goes on, or 0 */
    bool found;          /* The paused check has found a problem. */
    bool failed;         /* The paused check or the last finished one has found a problem. */
};

struct routine {
    struct tool *tool;
    const struct arguments *arguments;
    struct keep_rules rules;
    uint64_t verify_every_ms;
    enum backup_outcome outcome; /* the outcome of the last backup */
    bool thinning_failed;        /* the thinning after that backup has failed */
    uint64_t taken_us;
};

/* Schedules pass an environment variable as the value of each flag, so an empty value turns the
 * step off. */
static bool is_given(const char *text)
{
    return text && text[0];
}

static bool parse_interval(const char *text, uint64_t *ret_ms)
{
    const uint64_t far_ms = UINT64_C(1) << 60;
    uint64_t then_ms;

    if (!moment_parse(text, far_ms, &then_ms) || then_ms < far_ms / 2) {
        tool_complain("--verify-every takes an age such as 12h or 7d, not '%s'", text);
        return false;
    }
    *ret_ms = far_ms - then_ms;
    return true;
}

static bool parse_flags(struct routine *routine)
{
    const struct arguments *arguments = routine->arguments;

    return (!is_given(arguments->keep) || upkeep_parse_keep(arguments->keep, &routine->rules)) &&
           (!is_given(arguments->copy) || copy_check_target(arguments->copy)) &&
           (!is_given(arguments->verify_every) ||
            parse_interval(arguments->verify_every, &routine->verify_every_ms));
}

/* Opens the directory for one step, and prints the step's error. */
static bool run_step(const struct routine *routine, enum backup_access access,
                     bool (*step)(const struct routine *routine, struct backup_dir *dir))
{
    char error[BACKUP_ERROR_SIZE];
    struct backup_dir *dir = backup_dir_open(
        routine->arguments->positional[0], routine->arguments->encryption_key_file, access, error);
    const bool good = dir && upkeep_check_directory(dir) && step(routine, dir);

    if (!good)
        tool_complain("%s", dir ? dir->error : error);
    backup_dir_close(dir);
    return good;
}

static bool thin(const struct routine *routine, struct backup_dir *dir)
{
    CLEANUP(mem_freep) bool *kept = mem_alloc(dir->count);

    return upkeep_choose(dir, &routine->rules, kept) &&
           upkeep_remove(dir, routine->arguments->json, kept);
}

static struct check_record last_check(const struct path *path)
{
    FILE *file = file_open(path->text);
    char text[RECORD_SIZE] = "";
    const char *next;

    if (file) {
        (void)!fgets(text, sizeof(text), file);
        (void)fclose(file);
    }
    next = strstr(text, "next");
    return (struct check_record){
        .checked_ms = strtoull(text, NULL, 10),
        .next_part = next ? (unsigned)(strtoull(next + strlen("next"), NULL, 10) % PARTS) : 0,
        .found = strstr(text, "found") != NULL,
        .failed = strstr(text, "failed") != NULL};
}

/* A failure is ignored, because it only makes the next run check again. */
static void record_check(const struct backup_dir *dir, const struct path *path,
                         struct check_record record)
{
    FILE *file;

    (void)file_remove(path->text);
    file = file_create(path->text);
    if (!file)
        return;
    (void)fprintf(file, "%" PRIu64 "%s", record.checked_ms, record.failed ? " failed" : "");
    if (record.next_part > 0)
        (void)fprintf(file, " next %u%s", record.next_part, record.found ? " found" : "");
    (void)fputc('\n', file);
    (void)fclose(file);
    file_give_to_owner_of(path->text, dir->path);
}

static bool backup_is_due(const struct routine *routine)
{
    const uint64_t interval_us = routine->arguments->repeat_seconds * 1000000;

    return interval_us > 0 && shoal_now_us() >= routine->taken_us + interval_us;
}

/* A check of terabytes takes hours, during which a schedule would take no backup, and it may exceed
 * the schedule's time limit for a run. So with --repeat-seconds it checks part by part, and leaves
 * the rest to the next run when a backup is due. */
static bool continue_check(const struct routine *routine, struct backup_dir *dir,
                           const struct path *path, struct check_record *record)
{
    const bool in_parts = routine->arguments->repeat_seconds > 0 || record->next_part > 0;

    do {
        json_auto_t *problems = json_array();

        if (!upkeep_verify(dir, in_parts ? record->next_part : PARTS, routine->arguments->json,
                           problems))
            return false;
        record->next_part = in_parts ? (record->next_part + 1) % PARTS : 0;
        record->found |= json_array_size(problems) > 0;
        record->failed = record->found || (record->failed && record->next_part > 0);
        record->checked_ms = unix_now_ms();
        record_check(dir, path, *record);
    } while (record->next_part > 0 && !backup_is_due(routine));
    return true;
}

/* After a failed check, each run reports the failure until a check succeeds. The check itself is
 * not repeated in every run, because it may take long. */
static bool verify_if_due(const struct routine *routine, struct backup_dir *dir)
{
    const uint64_t now_ms = unix_now_ms();
    struct check_record record;
    struct path path;
    bool is_due;

    (void)dir_path(dir, VERIFIED, NULL, &path);
    record = last_check(&path);
    is_due = record.checked_ms > now_ms || now_ms - record.checked_ms >= routine->verify_every_ms ||
             (record.failed && now_ms - record.checked_ms >= VERIFY_AGAIN_MS);
    if ((is_due || record.next_part > 0) && !continue_check(routine, dir, &path, &record))
        return false;
    return !record.failed ||
           dir_fail(dir,
                    "the last check of %.800s has failed, and is repeated within an "
                    "hour; 'shoal backups --verify' names the files",
                    dir->path);
}

/* A failed run leaves requests under way, whose replies the next one would take for its own. */
static bool discard_replies(struct shoal *shoal)
{
    for (;;) {
        int r;

        for (struct shoal_reply reply; shoal_next(shoal, &reply);)
            shoal_reply_fini(&reply);
        if (!shoal_under_way(shoal))
            return true;
        r = shoal_step(shoal, -1);
        if (r) {
            (void)tool_refused(r);
            return false;
        }
    }
}

static void take_and_thin(struct routine *routine)
{
    struct tool *tool = routine->tool;
    const bool thins = is_given(tool->arguments.keep);

    routine->outcome = backup_take(tool, thins);
    /* Only a full disk is worth a thinning. After other failures, that would only discard the
     * progress of the unfinished backup. */
    if (routine->outcome == BACKUP_DISK_FULL) {
        (void)run_step(routine, BACKUP_THIN, thin);
        routine->outcome = discard_replies(tool->shoal) ? backup_take(tool, false) : BACKUP_FAILED;
    }
    if (routine->outcome != BACKUP_FAILED && thins && !interrupted())
        routine->thinning_failed = !run_step(routine, BACKUP_THIN, thin);
    routine->taken_us = shoal_now_us();
}

/* Takes the backups that fall due during a long copy, because a schedule starts no other run while
 * this one lasts. Ending the copy instead would not work, since a file that needs longer than the
 * interval would never arrive. */
static void repeat_if_due(void *context)
{
    struct routine *routine = context;

    if (!backup_is_due(routine))
        return;
    routine->taken_us = shoal_now_us();
    if (discard_replies(routine->tool->shoal))
        take_and_thin(routine);
    (void)fflush(NULL);
}

static bool run_later_steps(struct routine *routine)
{
    const struct arguments *arguments = routine->arguments;
    bool good = true;

    if (is_given(arguments->copy) && !interrupted())
        good &= copy_backups(arguments, (struct copy_meanwhile){repeat_if_due, routine});
    if (is_given(arguments->verify_every) && !interrupted())
        good &= run_step(routine, BACKUP_READ, verify_if_due);
    return good && routine->outcome != BACKUP_FAILED && !routine->thinning_failed && !interrupted();
}

enum exit_code tool_backup(struct tool *tool)
{
    struct routine routine = {
        .tool = tool, .arguments = &tool->arguments, .outcome = BACKUP_FAILED};
    bool good;

    interrupt_defer();
    if (parse_flags(&routine))
        take_and_thin(&routine);
    good = routine.outcome != BACKUP_FAILED && run_later_steps(&routine);
    if (!interrupted())
        backup_announce(tool, good && routine.outcome == BACKUP_GOOD);
    if (!good)
        return TOOL_ERROR;
    return routine.outcome == BACKUP_INCOMPLETE ? TOOL_INCOMPLETE : TOOL_OK;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/copy.h"

#include "proto/base/memory.h"
#include "proto/tool/backup/copy_plan.h"
#include "proto/tool/backup/destination.h"
#include "proto/tool/backup/upkeep.h"
#include "proto/tool/io/directory.h"
#include "proto/tool/io/interrupt.h"
#include "proto/tool/io/process.h"

#include <errno.h>
#include <inttypes.h>

/* The default time limit of a copy is five hours, because the schedules that we ship end a whole
 * run after six. */
enum { DEFAULT_SECONDS = 5 * 3600, LIST_NAME_SIZE = 32 };

/* Makes rclone descend into the folders, where all files lie. Some versions of rclone let
 * RCLONE_MAX_DEPTH override this flag. In that case confirm_arrival notices that files are
 * missing. */
#define ANY_DEPTH "--max-depth=-1"

struct copy {
    const struct arguments *arguments;
    struct destination to;
    struct copy_meanwhile meanwhile;
    uint64_t seconds, end_us;
    struct backup_dir *dir;
    /* The directory, spelled so that neither program takes it for a flag or a remote. */
    struct path source;
    /* The list of files to remove from this destination (DIR_REMOVED). It also serves as the
     * destination's lock. */
    struct path removed;
    struct path listed; /* a temporary list of the current step's files */
    int lock;
    struct copy_plan plan;
};

bool copy_check_target(const char *text)
{
    struct destination destination;

    return destination_parse(text, &destination);
}

/* `r` is 0 or a negative errno. */
static bool check_write(const struct copy *copy, const struct path *path, int r)
{
    return r == 0 || dir_fail(copy->dir, "cannot write %.800s: %s", path->text, strerror(-r));
}

/* --- one step --- */

static bool has_time(const struct copy *copy)
{
    if (interrupted())
        return dir_fail(copy->dir, "it was interrupted");
    return shoal_now_us() < copy->end_us ||
           dir_fail(copy->dir,
                    "it was ended after %" PRIu64 " s (--copy-seconds); the next one goes on with "
                    "the files that have not arrived",
                    copy->seconds);
}

static bool keep_waiting(void *context)
{
    const struct copy *copy = context;

    if (!has_time(copy))
        return false;
    if (copy->meanwhile.work)
        copy->meanwhile.work(copy->meanwhile.context);
    return true;
}

static bool run_program(struct copy *copy, const char *const *words)
{
    int code;

    (void)fflush(NULL);
    code = process_run(words, keep_waiting, copy);
    if (code == -ECANCELED)
        return false;
    if (code < 0)
        return dir_fail(copy->dir, "cannot run %s: %s", words[0], strerror(-code));
    return code == 0 || dir_fail(copy->dir, "%s has exited with %d", words[0], code);
}

/* Checks that the step's files have arrived. rclone also takes options from environment variables.
 * With some, such as RCLONE_DRY_RUN, it succeeds without having stored anything, and others hide
 * the same files from both the copy and the check. So `rclone check` must not only succeed, but
 * also name each file as present.
 *
 * rclone refuses --log-level if RCLONE_VERBOSE or RCLONE_QUIET is set, so flags undo those two. */
static bool confirm_arrival(struct copy *copy, enum copy_step step, const char *files)
{
    const char *sizes = copy->plan.sizes_are_checked || step == SEND_MANIFESTS
                            ? "--ignore-size=false"
                            : "--ignore-size";
    char report[DIR_PATH_SIZE + 8], match[sizeof(report) + 8];
    size_t listed = 0, found = 0;
    FILE *file;
    bool checked;

    (void)snprintf(report, sizeof(report), "%s.found", copy->listed.text);
    (void)snprintf(match, sizeof(match), "--match=%s", report);
    (void)file_remove(report);
    checked = run_program(copy, (const char *[]){"rclone", "check", "--one-way", "--size-only",
                                                 sizes, ANY_DEPTH, "--verbose=0", "--quiet=false",
                                                 "--log-level=ERROR", match, files,
                                                 copy->source.text, copy->to.target, NULL});
    file = file_open(report);
    for (int byte; file && (byte = fgetc(file)) != EOF;)
        found += byte == '\n';
    if (file)
        (void)fclose(file);
    (void)file_remove(report);
    COPY_PLAN_EACH (name, &copy->plan.files[step])
        listed++;
    return checked &&
           (found >= listed ||
            dir_fail(copy->dir,
                     "rclone finds only %zu of %zu files at the destination; does an RCLONE_ "
                     "variable make it skip files?",
                     found, listed));
}

static bool transfer(struct copy *copy, enum copy_step step)
{
    const char *from = copy->source.text, *to = copy->to.target;
    const char *skip = copy->plan.sizes_are_checked ? "--size-only" : "--ignore-existing";
    const bool removes = step >= REMOVE_MANIFESTS;
    char files[DIR_PATH_SIZE + 32];

    (void)snprintf(files, sizeof(files), "--files-from=%s", copy->listed.text);
    if (copy->to.uses_rsync && removes) {
        return run_program(copy, (const char *[]){"rsync", "--delete-missing-args", "--timeout=600",
                                                  files, from, to, NULL});
    }
    if (copy->to.uses_rsync) {
        return run_program(copy, (const char *[]){"rsync", "--perms", "--fsync", skip,
                                                  "--timeout=600", files, from, to, NULL});
    }
    if (removes)
        return run_program(copy, (const char *[]){"rclone", "delete", ANY_DEPTH, files, to, NULL});
    return run_program(
               copy, (const char *[]){"rclone", "copy", skip, ANY_DEPTH, files, from, to, NULL}) &&
           confirm_arrival(copy, step, files);
}

static bool run_step(struct copy *copy, enum copy_step step)
{
    FILE *list;
    bool good = true;

    if (copy->plan.files[step].size == 0)
        return true;
    (void)file_remove(copy->listed.text);
    list = file_create(copy->listed.text);
    if (!list)
        return check_write(copy, &copy->listed, -errno);
    COPY_PLAN_EACH (name, &copy->plan.files[step]) {
        good =
            good && check_write(copy, &copy->listed, fprintf(list, "%s\n", name) < 0 ? -errno : 0);
    }
    good =
        check_write(copy, &copy->listed, file_sync_and_close(list)) && good && transfer(copy, step);
    (void)file_remove(copy->listed.text);
    return good;
}

/* --- the destination's list of removed files --- */

/* Appends another destination's list of removed files to that of a new destination. The new one may
 * be an old one that is spelled differently, say with a new password. If this fails, the only harm
 * is that the copy keeps more files. */
static void inherit_list(void *context, const char *name)
{
    const struct copy *copy = context;
    struct path path;
    FILE *from, *to;

    if (!dir_names_removed_list(name) ||
        strcmp(dir_path(copy->dir, name, NULL, &path), copy->removed.text) == 0)
        return;
    from = file_open(path.text);
    to = file_append(copy->removed.text, false);
    for (int byte; from && to && (byte = fgetc(from)) != EOF;)
        (void)fputc(byte, to);
    if (from)
        (void)fclose(from);
    /* Tools before 0.6 kept this single list for all destinations. */
    if (to && file_sync_and_close(to) == 0 && strcmp(name, DIR_REMOVED) == 0)
        (void)file_remove(path.text);
}

static bool begin(struct copy *copy)
{
    struct backup_dir *dir = copy->dir;
    char name[LIST_NAME_SIZE];
    uint64_t size;
    bool is_new;

    if (copy->to.is_local && directory_contains(dir->path, copy->to.target))
        return dir_fail(dir, "%.800s is within the directory of backups", copy->to.target);
    (void)snprintf(copy->source.text, sizeof(copy->source.text), "%s%s/",
                   dir->path[0] == '/' ? "" : "./", dir->path);
    (void)snprintf(name, sizeof(name), DIR_REMOVED ".%016" PRIx64,
                   digest64(bytes_of_string(copy->arguments->copy)));
    (void)dir_path(dir, DIR_UNFINISHED, name, &copy->listed);
    is_new = file_size(dir_path(dir, name, NULL, &copy->removed), &size) == -ENOENT;
    copy->lock = file_lock_exclusive(copy->removed.text);
    file_give_to_owner_of(copy->removed.text, dir->path);
    if (copy->lock == -EWOULDBLOCK)
        return dir_fail(dir, "another copy to the same destination is still at work");
    if (copy->lock >= 0 && is_new)
        (void)directory_each(dir->path, inherit_list, copy);
    return check_write(copy, &copy->removed, MIN(copy->lock, 0));
}

/* --- rounds --- */

enum round { ROUND_FAILED, ROUND_OUTDATED, ROUND_DONE };

/* Old backups may leave the copy only when all those that replace them have arrived. */
static enum round run_round(struct copy *copy)
{
    const bool sent = run_step(copy, SEND_DATA) && run_step(copy, SEND_MANIFESTS);

    if (copy_plan_is_outdated(&copy->plan, copy->dir))
        return ROUND_OUTDATED;
    if (!sent)
        return ROUND_FAILED;
    if (copy->plan.damage[0]) {
        dir_fail(copy->dir,
                 "%.880s, so only the other backups were sent, and nothing was removed; run "
                 "'shoal backups --verify'",
                 copy->plan.damage);
        return ROUND_FAILED;
    }
    if (!run_step(copy, REMOVE_MANIFESTS))
        return ROUND_FAILED;
    return run_step(copy, REMOVE_DATA) ? ROUND_DONE : ROUND_FAILED;
}

/* After a failure, the cause is in `copy->dir->error`, or in `ret_error` if the directory could not
 * be opened. */
static bool run_rounds(struct copy *copy, char ret_error[static BACKUP_ERROR_SIZE])
{
    for (enum round round = ROUND_OUTDATED; round != ROUND_FAILED; round = run_round(copy)) {
        CLEANUP(copy_plan_fini) struct copy_plan former = {0};

        backup_dir_close(copy->dir);
        copy->dir = backup_dir_open(copy->arguments->positional[0],
                                    copy->arguments->encryption_key_file, BACKUP_COPY, ret_error);
        if (!copy->dir || !upkeep_check_directory(copy->dir) || (copy->lock < 0 && !begin(copy)))
            return false;
        former = copy->plan;
        copy_plan_make(copy->dir, copy->removed.text, &copy->plan);
        if (round == ROUND_DONE && copy_plan_equal(&former, &copy->plan))
            return check_write(copy, &copy->removed, file_empty(copy->removed.text));
        dir_admit_thinning(copy->dir);
        if (!has_time(copy))
            return false;
    }
    return false;
}

static void print_success(const struct copy *copy)
{
    const char *target = copy->to.target;

    if (copy->to.is_local && files_share_device(copy->dir->path, target)) {
        tool_complain("%s is on the same file system as the backups, and would be lost with them; "
                      "is its disk mounted?",
                      target);
    }
    /* A target with options, which rclone allows, may contain a password, so it is not printed. */
    if (!copy->arguments->json)
        printf("the copy at %s is up to date\n", strchr(target, '=') ? "the other site" : target);
}

bool copy_backups(const struct arguments *arguments, struct copy_meanwhile meanwhile)
{
    char error[BACKUP_ERROR_SIZE];
    struct copy copy = {.arguments = arguments, .meanwhile = meanwhile, .lock = -1};
    bool good;

    if (!destination_parse(arguments->copy, &copy.to))
        return false;
    copy.seconds = arguments->copy_seconds ? arguments->copy_seconds : DEFAULT_SECONDS;
    copy.end_us = shoal_now_us() + copy.seconds * 1000000;
    interrupt_defer();
    good = run_rounds(&copy, error);
    if (good)
        print_success(&copy);
    else
        tool_complain("the copy is not up to date: %s", copy.dir ? copy.dir->error : error);
    copy_plan_fini(&copy.plan);
    file_unlock(copy.lock);
    backup_dir_close(copy.dir);
    return good;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "deploy/tool/backup/copy.h"

#include "deploy/tool/backup/files/dir.h"
#include "deploy/tool/cli/lines.h"
#include "deploy/tool/io/directory.h"
#include "deploy/tool/io/interrupt.h"
#include "deploy/tool/io/process.h"
#include "proto/base/memory.h"

#include <errno.h>

enum { REMOVED_NAME_SIZE = 80 };

struct copy {
    struct backup_dir *dir;
    bool uses_rsync;
    struct path source; /* neither program takes it for a flag or a remote */
    const char *target;
};

/* NULL: it names no program. */
static const char *target_of(const char *text, bool *ret_uses_rsync)
{
    *ret_uses_rsync = strncmp(text, "rsync:", strlen("rsync:")) == 0;
    if (!*ret_uses_rsync && strncmp(text, "rclone:", strlen("rclone:")) != 0)
        return NULL;
    /* rsync://HOST/MODULE is rsync's own name for a daemon. */
    return strncmp(text, "rsync://", strlen("rsync://")) == 0 ? text : strchr(text, ':') + 1;
}

bool copy_check_target(const char *text)
{
    bool uses_rsync;
    const char *target = target_of(text, &uses_rsync);

    if (target && target[0] && target[0] != '-')
        return true;
    tool_complain("--copy takes rsync:HOST:/PATH or rclone:REMOTE:BUCKET/PATH, not '%s'", text);
    return false;
}

static bool run_program(const struct copy *copy, const char *const *words)
{
    int code;

    (void)fflush(NULL);
    code = process_run(words);
    if (code < 0)
        return dir_fail(copy->dir, "cannot run %s: %s", words[0], strerror(-code));
    return code == 0 || dir_fail(copy->dir, "%s has exited with %d", words[0], code);
}

/* rsync renames a file into place, so one that exists is complete, and damage here never replaces
 * it. Some of rclone's backends leave a partial file, which differs in its size. */
static bool add_files(const struct copy *copy, const char *folder)
{
    char pattern[32];

    (void)snprintf(pattern, sizeof(pattern), "--include=/%s/**", folder);
    if (copy->uses_rsync) {
        return run_program(copy,
                           (const char *[]){"rsync", "--recursive", "--perms", "--fsync",
                                            "--ignore-existing", "--timeout=600",
                                            "--include=/data/", "--include=/manifests/", pattern,
                                            "--exclude=*", copy->source.text, copy->target, NULL});
    }
    return run_program(copy, (const char *[]){"rclone", "copy", "--size-only", pattern,
                                              copy->source.text, copy->target, NULL});
}

/* Whether a line of DIR_REMOVED names a file of this folder that is really gone. A crash or a full
 * disk may have cut the line, or come before the removal. */
static bool is_removed(const struct copy *copy, const char *folder, const char *line)
{
    const size_t size = strlen(folder);
    struct path path;
    uint64_t bytes;

    if (strncmp(line, folder, size) != 0 || line[size] != '/')
        return false;
    line += size + 1;
    return line[0] && line[0] != '.' && !line[strspn(line, "0123456789abcdef.intx")] &&
           file_size(dir_path(copy->dir, folder, line, &path), &bytes) == -ENOENT;
}

/* Writes the removed files of one folder to `list`. Returns their number. */
static size_t select_removed(const struct copy *copy, const char *folder, FILE *list)
{
    struct path path;
    FILE *removed = file_open(dir_path(copy->dir, DIR_REMOVED, NULL, &path));
    CLEANUP(lines_fini) struct lines lines = {.file = removed};
    size_t count = 0;

    for (struct bytes line; removed && lines_next(&lines, &line);) {
        char name[REMOVED_NAME_SIZE];

        line = line_trim(line);
        (void)snprintf(name, sizeof(name), "%.*s", (int)line.size, (const char *)line.data);
        if (is_removed(copy, folder, name))
            count += fprintf(list, "%s\n", name) > 0;
    }
    if (removed)
        (void)fclose(removed);
    return count;
}

static bool remove_listed(const struct copy *copy, const char *list)
{
    char flag[DIR_PATH_SIZE + 32];

    (void)snprintf(flag, sizeof(flag), "--files-from=%s", list);
    if (copy->uses_rsync) {
        return run_program(copy, (const char *[]){"rsync", "--delete-missing-args", "--timeout=600",
                                                  flag, copy->source.text, copy->target, NULL});
    }
    return run_program(copy, (const char *[]){"rclone", "delete", flag, copy->target, NULL});
}

static bool remove_files(const struct copy *copy, const char *folder)
{
    struct path path;
    FILE *list;
    size_t count;
    bool good;
    int r;

    (void)file_remove(dir_path(copy->dir, DIR_UNFINISHED, "removing", &path));
    list = file_create(path.text);
    r = list ? 0 : -errno;
    count = list ? select_removed(copy, folder, list) : 0;
    r = list ? file_sync_and_close(list) : r;
    good = r ? dir_fail(copy->dir, "cannot write %.800s: %s", path.text, strerror(-r))
             : count == 0 || remove_listed(copy, path.text);
    (void)file_remove(path.text);
    return good;
}

/* The file's presence tells thinnings to record what they remove. */
static bool record_removals(const struct copy *copy, bool anew)
{
    struct path path;
    FILE *file;

    (void)dir_path(copy->dir, DIR_REMOVED, NULL, &path);
    if (anew)
        (void)file_remove(path.text);
    file = file_append(path.text, true);
    if (!file)
        return dir_fail(copy->dir, "cannot write %.800s: %s", path.text, strerror(errno));
    (void)fclose(file);
    file_give_to_owner_of(path.text, copy->dir->path);
    return true;
}

/* The writers' lock keeps a new manifest from appearing between the first two steps. */
bool copy_backups(const struct arguments *arguments)
{
    char error[BACKUP_ERROR_SIZE];
    struct copy copy = {.dir = backup_dir_open(arguments->positional[0],
                                               arguments->encryption_key_file, BACKUP_COPY, error)};
    bool good = copy.dir != NULL;

    copy.target = target_of(arguments->copy, &copy.uses_rsync);
    interrupt_defer();
    if (good) {
        (void)snprintf(copy.source.text, sizeof(copy.source.text), "%s%s/",
                       copy.dir->path[0] == '/' ? "" : "./", copy.dir->path);
        good = record_removals(&copy, false) && add_files(&copy, DIR_DATA) &&
               add_files(&copy, DIR_MANIFESTS) && remove_files(&copy, DIR_MANIFESTS) &&
               remove_files(&copy, DIR_DATA) && record_removals(&copy, true);
    }
    if (!good)
        tool_complain("the copy is not up to date: %s", copy.dir ? copy.dir->error : error);
    else if (!arguments->json) /* a target with options, as rclone allows, may have a password */
        printf("the copy at %s is up to date\n",
               strchr(copy.target, '=') ? "the other site" : copy.target);
    backup_dir_close(copy.dir);
    return good;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Which files one round of a copy (copy.h) sends and removes. */
#pragma once

#include "proto/tool/backup/files/dir.h"

enum copy_step { SEND_DATA, SEND_MANIFESTS, REMOVE_MANIFESTS, REMOVE_DATA, COPY_STEPS };

struct copy_plan {
    /* For each step, a list of NUL-terminated paths, relative to the directory of backups. */
    struct buffer files[COPY_STEPS];
    /* True if each file to send was found to have the size with which it was written. If the
     * destination's file has another size, that file is the wrong one, and may be replaced. */
    bool sizes_are_checked;
    /* Says why a backup was left out of the plan. It is empty if none was. */
    char damage[BACKUP_ERROR_SIZE];
};

#define COPY_PLAN_EACH(name, list)                                                                 \
    for (const char *(name) = (const char *)(list)->data;                                          \
         (name) && (name) < (const char *)(list)->data + (list)->size; (name) += strlen(name) + 1)

/* No thinning may run during this call. `removed` is the path of the list of files that must be
 * removed from the destination (DIR_REMOVED in files/dir.h). */
void copy_plan_make(struct backup_dir *dir, const char *removed, struct copy_plan *ret_plan);
/* Whether a file to send has been removed since the plan was made, as a thinning does. */
bool copy_plan_is_outdated(const struct copy_plan *plan, const struct backup_dir *dir);
bool copy_plan_equal(const struct copy_plan *a, const struct copy_plan *b);
void copy_plan_fini(struct copy_plan *plan);

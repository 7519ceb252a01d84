/* SPDX-License-Identifier: Apache-2.0
 *
 * Which files one round of a copy (copy.h) sends and removes. */
#pragma once

#include "deploy/tool/backup/files/dir.h"

enum copy_step { SEND_DATA, SEND_MANIFESTS, REMOVE_MANIFESTS, REMOVE_DATA, COPY_STEPS };

struct copy_plan {
    struct buffer files[COPY_STEPS]; /* paths within the directory, each with a NUL at its end */
    /* If set, each file to send has the size with which it was written. A file of another size at
     * the destination is then the wrong one of the two, and may be replaced. */
    bool sizes_are_checked;
    char damage[BACKUP_ERROR_SIZE]; /* why some backup is left out; "": none is */
};

#define COPY_PLAN_EACH(name, list)                                                                 \
    for (const char *(name) = (const char *)(list)->data;                                          \
         (name) && (name) < (const char *)(list)->data + (list)->size; (name) += strlen(name) + 1)

/* No thinning may run meanwhile. `removed` is the path of the destination's list (DIR_REMOVED). */
void copy_plan_make(struct backup_dir *dir, const char *removed, struct copy_plan *ret_plan);
/* Whether a file to send has gone since, as happens in a thinning. */
bool copy_plan_is_outdated(const struct copy_plan *plan, const struct backup_dir *dir);
bool copy_plan_equal(const struct copy_plan *a, const struct copy_plan *b);
void copy_plan_fini(struct copy_plan *plan);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads all files of all backups, each once, and decodes their keys as a restore would. */
#pragma once

#include "deploy/tool/backup/files/dir.h"
#include "deploy/tool/cli/progress.h"

/* Checks one part of all backups, or with PARTS all of them. The manifests count as the first part.
 * Appends an object for each bad file to `problems`: `message`, and `backups`, the numbers that
 * need the file, as pairs of first and last. `unreadable` is set if the file may be intact.
 * False: see backup_dir_error. */
MUST_CHECK bool verify_all(struct backup_dir *dir, unsigned part, struct progress *progress,
                           json_t *problems);
/* Checks one layer of this backup in the same way. */
MUST_CHECK bool verify_layer(struct backup_dir *dir, const struct backup_info *info, unsigned part,
                             const struct layer *layer);
/* Whether an earlier backup's part is valid with the groups of this backup. It notes no damage. */
bool verify_part_fits(struct backup_dir *dir, const struct manifest *manifest, unsigned part);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads all files of all backups, each once, and decodes their keys as a restore would. */
#pragma once

#include "proto/tool/backup/files/dir.h"
#include "proto/tool/cli/progress.h"

/* Checks the part `part` of all backups, or all parts if `part` is PARTS. Bad manifests are
 * reported with part 0. Returns false if the check cannot be finished, and backup_dir_error says
 * why.
 *
 * For each bad file it appends an object to `problems`. There, `message` describes the problem, and
 * `backups` lists the backups that need the file, as ranges of a first and a last number.
 * `unreadable` is set if the file could not be read, and so may be intact. */
MUST_CHECK bool verify_all(struct backup_dir *dir, unsigned part, struct progress *progress,
                           json_t *problems);
/* Reads and checks one layer of this backup, as verify_all does. */
MUST_CHECK bool verify_layer(struct backup_dir *dir, const struct backup_info *info, unsigned part,
                             const struct layer *layer);
/* Whether all keys in the part's layers are at the positions that the manifest's groups give them.
 * That may not be so for layers from an earlier backup. A failure leaves no note of damage
 * (files/damage.h). */
bool verify_part_fits(struct backup_dir *dir, const struct manifest *manifest, unsigned part);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns the names in manifests/ into the list of backups. In the directory that takes the backups
 * this is only a sort by number. A copy of it can have more:
 *
 * - several generations of one backup, of which the newest may still lack its files
 * - the backups of several directories, whose numbers say nothing about their order */
#pragma once

#include "proto/tool/backup/files/dir.h"

/* On entry, `dir->files` has `found` names of manifests. This leaves one name for each backup, the
 * oldest first, and sets `dir->count`. */
void catalog_arrange(struct backup_dir *dir, size_t found);

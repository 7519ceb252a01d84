/* SPDX-License-Identifier: Apache-2.0
 *
 * Thins out a directory of backups. It first removes manifests and the layers that no other one
 * names, which needs no free space. Then it merges the layers that no remaining backup tells apart,
 * which drops the values that only removed backups had. */
#pragma once

#include "proto/tool/backup/files/dir.h"
#include "proto/tool/backup/keep.h"
#include "proto/tool/cli/progress.h"

/* Decides which backups stay, and sets an element of `ret_kept` for each backup. It fails if the
 * newest backup lacks a file, or if a backup that would be removed might be the last intact one. */
MUST_CHECK bool thin_choose(struct backup_dir *dir, const struct keep_rules *rules, uint64_t now_ms,
                            bool *ret_kept);
/* Removes the backups that are not `kept`. The directory must have been opened with BACKUP_THIN. */
MUST_CHECK bool thin_out(struct backup_dir *dir, const bool *kept, struct progress *progress);

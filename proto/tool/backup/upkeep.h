/* SPDX-License-Identifier: Apache-2.0
 *
 * The check and the thinning of a whole directory, as `shoal backup` and `shoal backups` both run
 * them. Functions that return false have left a sentence for backup_dir_error. */
#pragma once

#include "proto/tool/backup/files/dir.h"
#include "proto/tool/backup/keep.h"
#include "proto/tool/cli/tool.h"

/* Parses the value of --keep. On failure, it prints the cause and returns false. */
MUST_CHECK bool upkeep_parse_keep(const char *text, struct keep_rules *ret_rules);
/* Fails if the directory has no backup, or if the encryption key is wrong or missing. */
MUST_CHECK bool upkeep_check_directory(struct backup_dir *dir);
/* Calls verify_all, and prints the problems that it finds. `problems` must be an empty array. */
MUST_CHECK bool upkeep_verify(struct backup_dir *dir, unsigned part, bool quiet, json_t *problems);
/* Decides which backups the rules keep, and sets an element of `kept` for each backup. */
MUST_CHECK bool upkeep_choose(struct backup_dir *dir, const struct keep_rules *rules, bool *kept);
MUST_CHECK bool upkeep_remove(struct backup_dir *dir, bool quiet, const bool *kept);

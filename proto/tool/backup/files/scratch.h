/* SPDX-License-Identifier: Apache-2.0
 *
 * A temporary directory of backups, which only this process reads. Its encryption key is only in
 * memory, so a process that is killed leaves nothing readable behind. Its files are not synced.
 *
 * A write fails once the disk has only half of the room that was free at first. The rest is for
 * other programs, and for the command's output. */
#pragma once

#include "proto/tool/backup/reader.h"

/* On failure it returns NULL, and writes the cause into `ret_error`, as scratch_error does. */
struct backup_dir *scratch_open(char ret_error[static BACKUP_ERROR_SIZE]);
/* Returns the directory's error, as a clause that can follow "because". */
const char *scratch_error(const struct backup_dir *dir, char text[static BACKUP_ERROR_SIZE]);
void scratch_remove(struct backup_dir *dir); /* also closes `dir`, which may be NULL */

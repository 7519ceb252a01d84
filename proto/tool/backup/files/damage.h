/* SPDX-License-Identifier: Apache-2.0
 *
 * A backup does not read the data files that it builds on. So a check leaves a note for each
 * damaged layer, if it may write in the directory, and the next backup reads those keys again. */
#pragma once

#include "proto/tool/backup/files/dir.h"

/* Creates the note that says that this layer is damaged, or removes it if `damaged` is false. */
void damage_note(const struct backup_dir *dir, const struct layer *layer, bool damaged);
/* Returns false, and sets the directory's error, if the layer has been noted as damaged. */
MUST_CHECK bool damage_check(struct backup_dir *dir, const struct layer *layer);

/* SPDX-License-Identifier: Apache-2.0
 *
 * A backup does not read the data files that it builds on. So a check leaves a note for each
 * damaged layer, if it may write in the directory, and the next backup reads those keys again. */
#pragma once

#include "deploy/tool/backup/files/dir.h"

/* Leaves the layer's note, or removes it. */
void damage_note(const struct backup_dir *dir, const struct layer *layer, bool damaged);
/* False: the layer has a note; see backup_dir_error. */
MUST_CHECK bool damage_check(struct backup_dir *dir, const struct layer *layer);

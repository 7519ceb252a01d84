/* SPDX-License-Identifier: Apache-2.0
 *
 * How many parts a store has, one for each loop, and whether all are there. Each part's `state` has
 * the number. An empty directory is a wiped part; if all are empty, there is no store yet.
 *
 * Nodes before 0.2 did not write the number, so the directories are counted. A missing last part
 * then looks like a change of `loops`, and the copy stops at the first record of another part. */
#pragma once

#include "node/io/disk/data_dir.h"

/* Counts the parts, which are 0 if nothing was stored yet. Returns NODE_E_CONFIG with a sentence if
 * a part is missing, or if the parts do not belong together. */
MUST_CHECK int store_parts_count(const struct data_dir *data, unsigned *ret_count,
                                 char ret_error[static NODE_ERROR_SIZE]);

/* Writes the error for a missing part, and returns NODE_E_CONFIG. */
int store_parts_missing(const struct data_dir *data, unsigned part,
                        char ret_error[static NODE_ERROR_SIZE]);

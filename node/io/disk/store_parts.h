/* SPDX-License-Identifier: Apache-2.0
 *
 * A store has one *part* for each loop. This file counts the parts, and checks that none is
 * missing. Each part's file `state` records how many there should be. An empty directory counts as
 * a part that was wiped. If all directories are empty, there is no store yet.
 *
 * Nodes before 0.2 did not record the number, so for their stores the directories are counted. A
 * missing last part then looks like a change of `loops`. reshard.c notices the mistake at the first
 * record that belongs to another part. */
#pragma once

#include "node/io/disk/data_dir.h"

/* Counts the parts. The count is 0 if nothing was stored yet. Returns NODE_E_CONFIG, with a message
 * in `ret_error`, if a part is missing or if the parts do not belong together. */
MUST_CHECK int store_parts_count(const struct data_dir *data, unsigned *ret_count,
                                 char ret_error[static NODE_ERROR_SIZE]);

/* Writes the error for a missing part, and returns NODE_E_CONFIG. */
int store_parts_refuse_missing(const struct data_dir *data, unsigned part,
                               char ret_error[static NODE_ERROR_SIZE]);

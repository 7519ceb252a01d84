/* SPDX-License-Identifier: Apache-2.0
 *
 * What a start does to the stores before the loops open them. It carries out the fate of each
 * (node/control/store_fate.h), and finds out whether `loops` has changed. The process may die at
 * any step, because the next start then comes to the same decisions. shoald and the simulator both
 * run this code, so it touches files only through directory.h. */
#pragma once

#include "node/io/disk/reshard.h"

/* A damaged small file is left as it is, for control_new or node_new to name in its refusal.
 * -ENOSPC, with a sentence too: a store can be set aside or repaired only when there is room. If
 * `from` and `to` in *ret_copy differ, the loops can open the stores only after `reshard`. */
MUST_CHECK int stores_prepare(struct data_dir *data, const struct node_config *config,
                              struct reshard_options *ret_copy,
                              char ret_error[static NODE_ERROR_SIZE]);

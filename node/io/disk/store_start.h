/* SPDX-License-Identifier: Apache-2.0
 *
 * Prepares the stores of a starting node before the loops open them. Each store is kept, rescued or
 * set aside, as node/control/store_fate.h decides. This code also finds out whether `loops` has
 * changed. The process may die at any step, because the next start then comes to the same
 * decisions. shoald and the simulator both run this code, so it touches files only through
 * directory.h. */
#pragma once

#include "node/io/disk/reshard.h"

/* Returns 0, or an error with a message in `ret_error`. The error is -ENOSPC if the disk has no
 * room to set a store aside or to repair it. A damaged small file is left as it is, so that
 * control_new or node_new can report it. If `from` and `to` in *ret_copy differ, the caller must
 * call `reshard` before the loops open their stores. */
MUST_CHECK int stores_prepare(struct data_dir *data, const struct node_config *config,
                              struct reshard_options *ret_copy,
                              char ret_error[static NODE_ERROR_SIZE]);

/* SPDX-License-Identifier: Apache-2.0
 *
 * How many parts a store has, one for each loop, and whether all are there. */
#pragma once

#include "node/io/disk/data_dir.h"

/* 0 parts: nothing was stored yet. DATA_DIR_E_UNUSABLE with a sentence: a part is missing, or the
 * parts do not belong together. */
MUST_CHECK int store_parts_count(const struct data_dir *data, unsigned *ret_count,
                                 char ret_error[static NODE_ERROR_SIZE]);

/* The sentence about a missing part; returns DATA_DIR_E_UNUSABLE. */
int store_parts_missing(const struct data_dir *data, unsigned part,
                        char ret_error[static NODE_ERROR_SIZE]);

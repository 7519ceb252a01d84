/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of `shoal index` that shows what a sample of the values has in each indexed field. */
#pragma once

#include "proto/tool/cli/tool.h"

/* Each of `indexes` has `bucket` and `fields`. Returns an array, which the caller owns, with a
 * summary for each bucket whose sample has succeeded and has values. */
json_t *index_samples_take(const struct tool *tool, const json_t *indexes);
void index_samples_print(const json_t *summaries);

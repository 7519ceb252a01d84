/* SPDX-License-Identifier: Apache-2.0
 *
 * The framing of the files `cluster` and `store/state` (node/store/FORMAT.md). Each begins with a
 * magic number and a version, and ends with a digest. */
#pragma once

#include "node/base/effect.h"
#include "proto/base/bytes.h"

void small_file_begin(struct buffer *contents, uint64_t magic);
/* Appends the digest. */
void small_file_end(struct buffer *contents);
/* Appends the digest to `contents`, and emits the effect that replaces the file with them. */
void small_file_replace(struct effects *effects, enum node_file file, struct buffer *contents);
/* Checks the magic number, the version and the digest. `*ret_reader` then reads what follows the
 * version. */
MUST_CHECK bool small_file_open(struct bytes file, uint64_t magic, struct reader *ret_reader);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads or writes the whole of a small open file. Both functions return 0 or -errno. */
#pragma once

#include "proto/base/bytes.h"

MUST_CHECK int whole_file_read(int fd, size_t size_max, struct buffer *buffer);
/* Writes the bytes, and then syncs and closes the file. With `marked`, the file gets the mark that
 * tells it from its copies (originals_mark). */
MUST_CHECK int whole_file_write(int fd, struct bytes bytes, bool marked);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads or writes a small open file in one call. Results are 0 or -errno. */
#pragma once

#include "proto/base/bytes.h"

MUST_CHECK int whole_file_read(int fd, size_t size_max, struct buffer *buffer);
/* Also syncs and closes the file. `marked` asks for originals_mark. */
MUST_CHECK int whole_file_write(int fd, struct bytes bytes, bool marked);

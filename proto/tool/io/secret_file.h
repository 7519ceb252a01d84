/* SPDX-License-Identifier: Apache-2.0
 *
 * Small files that nobody but their owner may read, for the tool: tokens and cluster keys. Errors
 * are sentences that name the file. */
#pragma once

#include "proto/base/bytes.h"

enum { SECRET_FILE_ERROR_SIZE = 512, SECRET_FILE_SIZE_MAX = 4096 };

enum secret_file_outcome { SECRET_FILE_E_UNUSABLE = 1 };

/* Appends the file's bytes to `content`. It refuses a file that other users may open. */
MUST_CHECK int secret_file_load(const char *path, struct buffer *content,
                                char ret_error[static SECRET_FILE_ERROR_SIZE]);

/* Replaces the file atomically. The new one has the same owner and group, and the mode 0400, or
 * 0440 if the group could read the old one. */
MUST_CHECK int secret_file_store(const char *path, struct bytes content,
                                 char ret_error[static SECRET_FILE_ERROR_SIZE]);

/* Fills the buffer with random bytes that are fit for keys. Returns 0 or a negative errno. */
MUST_CHECK int secret_draw(uint8_t *ret_bytes, size_t size);

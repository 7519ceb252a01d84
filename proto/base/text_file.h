/* SPDX-License-Identifier: Apache-2.0
 *
 * The lines of text files, and the byte order marks that editors on Windows put before them. */
#pragma once

#include "proto/base/bytes.h"

#define TEXT_FILE_UTF16 "is saved as UTF-16: save it as UTF-8"

static inline struct bytes text_file_without_bom(struct bytes text)
{
    if (text.size >= 3 && memcmp(text.data, "\xef\xbb\xbf", 3) == 0)
        return bytes_of(text.data + 3, text.size - 3);
    return text;
}

/* Takes the next line off, without its newline. The last line may lack one. */
static inline struct bytes text_file_next_line(struct bytes *rest)
{
    const uint8_t *end = rest->size ? memchr(rest->data, '\n', rest->size) : NULL;
    const struct bytes line = bytes_of(rest->data, end ? (size_t)(end - rest->data) : rest->size);

    *rest = end ? bytes_of(end + 1, rest->size - line.size - 1) : bytes_of(NULL, 0);
    return line;
}

static inline bool text_file_is_utf16(struct bytes text)
{
    return text.size >= 2 &&
           (memcmp(text.data, "\xff\xfe", 2) == 0 || memcmp(text.data, "\xfe\xff", 2) == 0);
}

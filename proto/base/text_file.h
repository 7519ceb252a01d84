/* SPDX-License-Identifier: Apache-2.0
 *
 * Byte order marks, which editors on Windows put before the text of a file. */
#pragma once

#include "proto/base/bytes.h"

#define TEXT_FILE_UTF16 "is saved as UTF-16: save it as UTF-8"

static inline struct bytes text_file_without_bom(struct bytes text)
{
    if (text.size >= 3 && memcmp(text.data, "\xef\xbb\xbf", 3) == 0)
        return bytes_of(text.data + 3, text.size - 3);
    return text;
}

static inline bool text_file_is_utf16(struct bytes text)
{
    return text.size >= 2 &&
           (memcmp(text.data, "\xff\xfe", 2) == 0 || memcmp(text.data, "\xfe\xff", 2) == 0);
}

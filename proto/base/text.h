/* SPDX-License-Identifier: Apache-2.0
 *
 * Strings, words and decimal numbers. */
#pragma once

#include "proto/base/bytes.h"

enum { TEXT_DIGITS_SIZE = 20 };

/* Appends the string without its terminator. */
static inline void text_append(struct buffer *buffer, const char *text)
{
    buffer_append(buffer, text, strlen(text));
}

static inline bool text_begins_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static inline bool bytes_begin_with_text(struct bytes bytes, const char *prefix)
{
    return bytes_begin_with(bytes, bytes_of_string(prefix));
}

bool text_is(struct bytes text, const char *word); /* regardless of the case of ASCII letters */

/* Parses decimal digits with an optional minus sign. Like register_add, it accepts leading
 * zeroes. */
MUST_CHECK bool text_to_integer(struct bytes text, int64_t *ret_number);
struct bytes text_digits(int64_t number, uint8_t room[static TEXT_DIGITS_SIZE]);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Words and decimal numbers, as both protocols read and write them. */
#pragma once

#include "proto/base/bytes.h"

enum { TEXT_DIGITS_SIZE = 20 };

bool text_is(struct bytes text, const char *word); /* regardless of case */
/* Parses decimal digits with an optional minus sign. Like register_add, it accepts leading
 * zeroes. */
MUST_CHECK bool text_to_integer(struct bytes text, int64_t *ret_number);
struct bytes text_digits(int64_t number, uint8_t room[static TEXT_DIGITS_SIZE]);

static inline void text_add(struct buffer *buffer, const char *text)
{
    buffer_append(buffer, text, strlen(text));
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Bytes as hexadecimal digits. hex_append and hex_decode may handle secrets, because libsodium
 * takes the same time for all valid input. */
#pragma once

#include "proto/base/bytes.h"

#define HEX_DIGITS "0123456789abcdef"

/* Appends two digits in lower case for each byte. */
void hex_append(struct buffer *buffer, struct bytes bytes);

/* Returns false unless `text` is exactly 2 * `size` hexadecimal digits, in upper or lower case. */
MUST_CHECK bool hex_decode(struct bytes text, uint8_t *ret_bytes, size_t size);

/* The value of a digit in upper or lower case. It is meaningless for any other byte. */
static inline unsigned hex_value(uint8_t digit)
{
    return (digit & 0xfU) + (digit > '9' ? 9 : 0);
}

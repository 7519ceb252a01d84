/* SPDX-License-Identifier: Apache-2.0
 *
 * The decoder of UTF-8, and the rule for which characters are safe to display. */
#pragma once

#include "proto/base/base.h"

struct utf8_character {
    uint32_t code;
    unsigned size; /* in bytes */
};

/* Decodes the first character. The result is all zeroes if that is cut short, longer than needed,
 * a surrogate or beyond U+10FFFF. `size` must be above 0. */
struct utf8_character utf8_decode(const uint8_t *text, size_t size);

/* Returns the size in bytes of the first character, or 0 if that is a control character or invalid
 * UTF-8. `size` must be above 0. */
size_t text_character_size(const uint8_t *text, size_t size);

/* Whether the text is UTF-8 without control characters, and therefore safe to display. */
bool text_is_readable(const char *text);

/* Replaces each byte of a control character or of invalid UTF-8 with '?'. */
void text_make_readable(char *text, size_t size);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses and formats the values of settings: numbers, sizes, durations, percentages and
 * booleans. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/words.h"

enum { VALUE_TEXT_SIZE = 64 };

/* Each of these parsers returns true if the whole text is one valid value. */
MUST_CHECK bool value_number(const char *text, uint64_t *ret_number);
MUST_CHECK bool value_size(const char *text, uint64_t *ret_bytes);  /* B, KiB, MiB, GiB, TiB */
MUST_CHECK bool value_duration(const char *text, uint64_t *ret_ms); /* ms, s, min, h, d */
MUST_CHECK bool value_percent(const char *text, uint64_t *ret_per_million); /* "0.5 %" */
MUST_CHECK bool value_boolean(const char *text, bool *ret_boolean);         /* true, false */

/* These format a value, in the largest unit in which it is a whole number. Percentages may have
 * decimals. */
void value_size_text(uint64_t bytes, char ret_text[static VALUE_TEXT_SIZE]);
void value_duration_text(uint64_t ms, char ret_text[static VALUE_TEXT_SIZE]);
void value_percent_text(uint64_t per_million, char ret_text[static VALUE_TEXT_SIZE]);

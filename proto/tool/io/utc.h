/* SPDX-License-Identifier: Apache-2.0
 *
 * Unix times in the calendar. */
#pragma once

#include <stdint.h>

enum { UTC_TEXT_SIZE = 40 };

/* Formats the time, as in 2026-03-01T12:00:00Z. */
const char *utc_text(uint64_t unix_ms, char text[static UTC_TEXT_SIZE]);
uint64_t utc_month(uint64_t unix_ms); /* months since January 1900 */

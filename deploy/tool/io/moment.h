/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a point in time as people write it. */
#pragma once

#include "proto/base/base.h"

/* The text is an age (90s, 10m, 2h, 3d), a Unix time in seconds or milliseconds, or a date and time
 * such as 2026-03-01T12:00:30Z. That may lack the seconds, have a space for the T, and have an
 * offset for the Z. Without either it is local time. A time in seconds includes that whole second.
 */
MUST_CHECK bool moment_parse(const char *text, uint64_t now_ms, uint64_t *ret_unix_ms);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a point in time as people write it. */
#pragma once

#include "proto/base/base.h"

/* Parses an age (90s, 10m, 2h, 3d), a Unix time in seconds or milliseconds, or a date and time such
 * as 2026-03-01T12:00:30Z. In the last form, the seconds are optional, a space may replace the T,
 * and an offset may replace the Z. Without a Z or an offset, the time is local. A time in whole
 * seconds stands for the last millisecond of that second. */
MUST_CHECK bool moment_parse(const char *text, uint64_t now_ms, uint64_t *ret_unix_ms);

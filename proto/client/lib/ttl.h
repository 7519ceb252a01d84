/* SPDX-License-Identifier: Apache-2.0
 *
 * Recognises a point in time that was given as a ttl, with which a value would stay for decades. */
#pragma once

#include "proto/base/base.h"

constexpr uint64_t TTL_YEAR_MS = 365 * UINT64_C(86400000);
/* Follows the name of the option. */
#define TTL_UNIX_TIME_TEXT                                                                         \
    "takes a duration, but this looks like a Unix time; subtract the present time (0 means no "    \
    "expiry, but a lock must expire)"

/* The range is narrow, so that round figures for "nearly for ever", such as 50 years, pass. The
 * first condition is for a machine whose clock was never set. */
static inline bool ttl_looks_like_unix_time(uint64_t ttl_ms, uint64_t now_ms)
{
    return ttl_ms > TTL_YEAR_MS && ttl_ms + TTL_YEAR_MS / 365 >= now_ms &&
           ttl_ms <= now_ms + TTL_YEAR_MS;
}

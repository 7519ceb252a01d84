/* SPDX-License-Identifier: Apache-2.0
 *
 * Timestamps of last-write-wins writes. A timestamp is the time at which the write was sent, on the
 * coordinator's wall clock, and raised above the timestamps of its own key if necessary. How long a
 * write has waited in queues thus does not change its place among the others. No state is kept
 * beyond the key, so a wrong clock affects only the keys that were written with it. */
#pragma once

#include "proto/base/base.h"

enum {
    LWW_SKEW_US = 500000,        /* correct clocks differ by less than this */
    LWW_AFTER_US_MAX = 60000000, /* an `after_us` further ahead comes from a wrong clock */
    /* A late write yields only to one that is newer by more than this. The writes of a pipeline are
     * sent at almost the same time, and each raises the key's timestamp above that of the next. */
    LWW_TIE_US = 10000,
};

struct lww_write {
    uint64_t now_us;   /* Unix time */
    uint64_t age_us;   /* the time since the client sent the first attempt */
    uint64_t key_us;   /* the key's highest timestamp, or 0 */
    uint64_t after_us; /* the highest timestamp that the client has seen on any key, or 0 */
};

/* Returns the write's timestamp, or 0 for a late attempt that a newer write has replaced. */
uint64_t lww_timestamp_us(const struct lww_write *write);

/* These convert between Unix time and a version's stamp, which has 48 bits for the milliseconds and
 * 16 for their fraction. */
uint64_t lww_stamp_of_us(uint64_t unix_us);
uint64_t lww_us_of_stamp(uint64_t stamp);

/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/lww.h"

uint64_t lww_timestamp_us(const struct lww_write *write)
{
    const bool late = write->age_us > LWW_SKEW_US;
    const bool key_is_ahead = write->key_us > write->now_us + LWW_SKEW_US;
    uint64_t time_us = write->now_us - MIN(write->age_us, write->now_us);

    if (write->after_us <= MAX(write->now_us, write->key_us) + LWW_AFTER_US_MAX)
        time_us = MAX(time_us, write->after_us + 1);
    if (late && write->key_us > time_us + LWW_TIE_US && !key_is_ahead)
        return 0;
    return MAX(time_us, write->key_us + 1);
}

uint64_t lww_stamp_of_us(uint64_t unix_us)
{
    return (unix_us / 1000) << 16 | (((unix_us % 1000) << 16) + 999) / 1000;
}

uint64_t lww_us_of_stamp(uint64_t stamp)
{
    return (stamp >> 16) * 1000 + (((stamp & 0xffff) * 1000) >> 16);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/io/utc.h"

#include <time.h>

static struct tm calendar_of(uint64_t unix_ms)
{
    const time_t seconds = (time_t)(unix_ms / 1000);
    struct tm calendar = {0};

    (void)gmtime_r(&seconds, &calendar);
    return calendar;
}

const char *utc_text(uint64_t unix_ms, char text[static UTC_TEXT_SIZE])
{
    const struct tm calendar = calendar_of(unix_ms);

    text[strftime(text, UTC_TEXT_SIZE, "%Y-%m-%dT%H:%M:%SZ", &calendar)] = '\0';
    return text;
}

uint64_t utc_month(uint64_t unix_ms)
{
    const struct tm calendar = calendar_of(unix_ms);

    return (uint64_t)calendar.tm_year * 12 + (uint64_t)calendar.tm_mon;
}

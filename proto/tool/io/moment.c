/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/io/moment.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { DIGITS_OF_SECONDS = 10, DIGITS_OF_MS = 13, AGE_DIGITS_MAX = 8, REST_OF_SECOND_MS = 999 };

static bool parse_number(const char *text, uint64_t now_ms, uint64_t *ret_unix_ms)
{
    static const char units[] = "smhd";
    static const uint64_t unit_ms[] = {1000, 60000, 3600000, 86400000};
    const size_t digits = strspn(text, "0123456789");
    const uint64_t number = strtoull(text, NULL, 10);
    const char *unit = strchr(units, text[digits]);

    if (text[digits] == '\0') {
        *ret_unix_ms = digits == DIGITS_OF_MS ? number : number * 1000 + REST_OF_SECOND_MS;
        return digits == DIGITS_OF_SECONDS || digits == DIGITS_OF_MS;
    }
    if (digits == 0 || digits > AGE_DIGITS_MAX || !unit || text[digits + 1] != '\0')
        return false;
    *ret_unix_ms = now_ms - MIN(now_ms, number * unit_ms[unit - units]);
    return true;
}

/* Returns what follows the time of day, or NULL. */
static const char *parse_calendar(const char *text, struct tm *ret_calendar)
{
    const char *rest = strptime(text, "%Y-%m-%d", ret_calendar);

    if (!rest || (*rest != 'T' && *rest != ' '))
        return NULL;
    rest = strptime(rest + 1, "%H:%M", ret_calendar);
    if (!rest || *rest != ':')
        return rest;
    rest = strptime(rest + 1, "%S", ret_calendar);
    return rest && *rest == '.' ? rest + 1 + strspn(rest + 1, "0123456789") : rest;
}

bool moment_parse(const char *text, uint64_t now_ms, uint64_t *ret_unix_ms)
{
    struct tm calendar = {.tm_isdst = -1}, zone = {0};
    const char *rest, *end;
    time_t seconds;
    int day;

    if (parse_number(text, now_ms, ret_unix_ms))
        return true;
    rest = parse_calendar(text, &calendar);
    if (!rest)
        return false;
    end = *rest && strcmp(rest, " UTC") != 0 ? strptime(rest, "%z", &zone) : "";
    day = calendar.tm_mday;
    seconds = *rest ? timegm(&calendar) - zone.tm_gmtoff : mktime(&calendar);
    *ret_unix_ms = (uint64_t)seconds * 1000 + REST_OF_SECOND_MS;
    /* Comparing the day refuses dates such as 30 February. */
    return end && *end == '\0' && seconds > 0 && calendar.tm_mday == day;
}

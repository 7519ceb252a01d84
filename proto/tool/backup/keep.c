/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/keep.h"

#include "proto/base/text.h"
#include "proto/tool/io/utc.h"

#include <stdlib.h>
#include <string.h>

enum { MINUTE_MS = 60 * 1000, HOUR_MS = 60 * MINUTE_MS, DAY_MS = 24 * HOUR_MS, DIGITS_MAX = 6 };
enum { OLD_DAYS = 14, LIKELY_MONTHS_MAX = 24 };

/* Parses one rule, and returns the text behind it, or NULL if the rule is invalid. */
static const char *parse_rule(const char *at, struct keep_rules *rules)
{
    static const char *const names[KEEP_PERIODS] = {"hourly=", "daily=", "weekly=", "monthly="};
    static const char units[] = "smhdw";
    static const uint64_t unit_ms[] = {1000, MINUTE_MS, HOUR_MS, DAY_MS, UINT64_C(7) * DAY_MS};
    uint64_t *target = &rules->count, number;
    size_t digits;

    for (unsigned i = 0; i < KEEP_PERIODS && target == &rules->count; i++) {
        if (text_begins_with(at, names[i])) {
            target = &rules->periods[i];
            at += strlen(names[i]);
        }
    }
    digits = strspn(at, "0123456789");
    number = strtoull(at, NULL, 10);
    if (digits == 0 || digits > DIGITS_MAX || number == 0)
        return NULL;
    at += digits;
    if (target == &rules->count && *at && strchr(units, *at)) {
        target = &rules->age_ms;
        if (*at == 'm' && !text_begins_with(at, "min"))
            rules->bare_m = number;
        number *= unit_ms[strchr(units, *at) - units];
        at += text_begins_with(at, "min") ? 3 : 1;
    }
    *target = MAX(*target, number);
    return at;
}

bool keep_parse(const char *text, struct keep_rules *ret_rules)
{
    *ret_rules = (struct keep_rules){0};
    for (const char *at = text; (at = parse_rule(at + strspn(at, " "), ret_rules)); at++) {
        at += strspn(at, " ");
        if (*at != ',')
            return *at == '\0';
    }
    return false;
}

/* Returns the number of the hour, day, week or month, in UTC. Weeks begin on Monday, and 1970 began
 * on a Thursday. */
static uint64_t period_of(enum keep_period period, uint64_t unix_ms)
{
    if (period == KEEP_MONTHLY)
        return utc_month(unix_ms);
    if (period == KEEP_WEEKLY)
        return (unix_ms / DAY_MS + 3) / 7;
    return unix_ms / (period == KEEP_DAILY ? DAY_MS : HOUR_MS);
}

bool keep_decide(const struct keep_rules *rules, struct keep_state *state, uint64_t ended_ms,
                 bool whole)
{
    bool kept = state->seen < MAX(rules->count, UINT64_C(1)) || (whole && !state->has_whole);

    if (state->seen++ == 0)
        state->newest_ms = ended_ms;
    kept |= rules->age_ms > 0 && ended_ms + rules->age_ms >= state->newest_ms;
    for (enum keep_period i = 0; i < KEEP_PERIODS; i++) {
        const uint64_t period = period_of(i, ended_ms);

        if (state->periods[i] < rules->periods[i] &&
            (state->periods[i] == 0 || period != state->last_period[i])) {
            state->periods[i]++;
            state->last_period[i] = period;
            state->seeks_whole[i] = true;
            kept = true;
        }
        if (whole && state->seeks_whole[i] && period == state->last_period[i]) {
            state->seeks_whole[i] = false;
            kept = true;
        }
    }
    state->has_whole |= whole;
    return kept;
}

/* A large number beside a rule for periods, as in "90m,daily=30", is no mistake. There it is the
 * daily rule that removes old backups. */
bool keep_mistakes_months(const struct keep_rules *rules, const struct keep_state *state,
                          uint64_t ended_ms)
{
    for (enum keep_period i = 0; i < KEEP_PERIODS; i++)
        if (rules->periods[i] > 0 && rules->bare_m > LIKELY_MONTHS_MAX)
            return false;
    return rules->bare_m > 0 && ended_ms + (uint64_t)OLD_DAYS * DAY_MS <= state->newest_ms;
}

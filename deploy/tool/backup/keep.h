/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which backups `--keep` keeps. Ages count back from the newest backup and not from now, so
 * neither a wrong clock nor a long pause of the backups removes the last ones. */
#pragma once

#include "proto/base/base.h"

enum keep_period { KEEP_HOURLY, KEEP_DAILY, KEEP_WEEKLY, KEEP_MONTHLY, KEEP_PERIODS };

struct keep_rules {
    uint64_t count, age_ms;
    uint64_t bare_m; /* the number of a rule such as 6m, which is six months in restic; 0: none */
    /* For each kind of period, how many periods keep their newest backup. */
    uint64_t periods[KEEP_PERIODS];
};

/* For the backups of one set of buckets; all zeroes at first. */
struct keep_state {
    uint64_t seen, newest_ms;
    bool has_whole; /* a backup without damaged keys is kept */
    uint64_t periods[KEEP_PERIODS], last_period[KEEP_PERIODS];
};

/* Reads "12,2d,daily=30". */
MUST_CHECK bool keep_parse(const char *text, struct keep_rules *ret_rules);
/* Call it for each backup, the newest first. The newest is always kept, and so is the newest one
 * that is `whole`. */
bool keep_decide(const struct keep_rules *rules, struct keep_state *state, uint64_t ended_ms,
                 bool whole);
/* Whether removing this backup suggests that a rule such as 6m was meant as months. */
bool keep_mistakes_months(const struct keep_rules *rules, const struct keep_state *state,
                          uint64_t ended_ms);

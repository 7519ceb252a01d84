/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which backups `--keep` keeps. Ages count back from the newest backup and not from now, so
 * neither a wrong clock nor a long pause of the backups removes the last ones. */
#pragma once

#include "proto/base/base.h"

enum keep_period { KEEP_HOURLY, KEEP_DAILY, KEEP_WEEKLY, KEEP_MONTHLY, KEEP_PERIODS };

struct keep_rules {
    uint64_t count, age_ms;
    /* The number in a rule such as 6m, or 0. Here that means minutes, but a user of restic may mean
     * months. */
    uint64_t bare_m;
    /* For each kind of period, how many periods keep their newest backup. */
    uint64_t periods[KEEP_PERIODS];
};

/* The state of keep_decide for the backups of one set of buckets. It begins as all zeroes. */
struct keep_state {
    uint64_t seen, newest_ms;
    bool has_whole; /* A backup without damaged keys has been kept already. */
    uint64_t periods[KEEP_PERIODS], last_period[KEEP_PERIODS];
    bool seeks_whole[KEEP_PERIODS]; /* No backup of `last_period` has been whole so far. */
};

/* Parses the value of --keep, such as "12,2d,daily=30". */
MUST_CHECK bool keep_parse(const char *text, struct keep_rules *ret_rules);
/* Returns whether to keep a backup. Call it for each backup, the newest first. `whole` says that
 * the backup lacks no damaged keys. The newest backup is always kept, and so is the newest whole
 * one. The same holds within each period that a rule keeps. */
bool keep_decide(const struct keep_rules *rules, struct keep_state *state, uint64_t ended_ms,
                 bool whole);
/* Whether removing this backup suggests that a rule such as 6m was meant as months. */
bool keep_mistakes_months(const struct keep_rules *rules, const struct keep_state *state,
                          uint64_t ended_ms);

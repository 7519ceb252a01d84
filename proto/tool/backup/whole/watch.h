/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the transactions in a backup whole (README.md). A *watch* begins before the pass, and
 * collects the registers that transactions touch. Afterwards, *rounds* get them until the nodes
 * report no more.
 *
 *     watch.c    asks the nodes, and fits the pass to the watch
 *     rounds.c   decides when to hold commits back, and when the backup is whole
 *     gets.c     gets the registers of one round
 *     due.c      the registers that must be read again
 *     patch.c    lays their values over those of the pass
 *     answer.c   the bytes of the method `touched` */
#pragma once

#include "proto/tool/backup/whole/due.h"
#include "proto/tool/backup/whole/patch.h"
#include "proto/wire/touched.h"

struct run;

struct watch {
    bool used; /* a node knows of transactions */
    /* Why the backup may have a part of a transaction, or NULL. It counts only with `used`. */
    const char *doubt;
    bool wide;        /* the pass must read most regions */
    bool was_denied;  /* no quorum has begun the watch, so another pass would not help */
    bool was_limited; /* the last get or question that has failed has met the token's rate limit */

    /* from the last request */
    enum touched_state state;
    struct buffer cursor;
    bool more;
    uint64_t asked_us, hold_ms, rest_ms;

    struct due due;
    struct patch patch;
    uint64_t largest_value; /* of all gets */
    struct {
        uint64_t gets, holds, longest_hold_ms;
    } counts; /* of the whole run */
};

/* The functions that return a bool return false if the run has failed. */

/* Call it before each pass. It forgets the last watch. */
MUST_CHECK bool watch_begin(struct run *run);
/* Call it often. It asks the nodes if that is due. */
MUST_CHECK bool watch_keep_up(struct run *run);
/* Changes the options of the pass so that it finds all commits that have ended before the watch. */
void watch_fit_level(struct run *run, struct shoal_options *options);
/* Leaves a register that the pass cannot get now to the rounds. */
MUST_CHECK bool watch_postpone(struct run *run, const struct shoal_entry *listed);
/* Call it after the pass. It leaves `doubt` NULL only if the backup is whole once the patch is
 * applied. */
MUST_CHECK bool watch_end(struct run *run);
void watch_fini(struct watch *watch);

/* --- within this folder --- */

/* Asks once. If that fails, the watch counts as unreached, and misses nothing. */
MUST_CHECK bool watch_ask(struct run *run, enum touched_hold hold);
/* Asks until a node answers, or else fails the run. */
MUST_CHECK bool watch_ask_patiently(struct run *run);
/* Gets the registers that are due. One stays due if its get fails, which sets `*ret_failed`, or if
 * it is reported again after its get was sent. */
MUST_CHECK bool watch_get_due(struct run *run, bool *ret_failed);
